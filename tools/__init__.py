"""Programs that maintain the project; see README.md."""
