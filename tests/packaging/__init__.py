"""Tests of the installation, the package, the image and the chart."""
