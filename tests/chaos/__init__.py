"""The tests of the chaos tool, which also run its partition scripts against real nodes."""
