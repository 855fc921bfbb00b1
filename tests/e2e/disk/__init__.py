"""End-to-end tests of restarts, and of full and damaged disks."""
