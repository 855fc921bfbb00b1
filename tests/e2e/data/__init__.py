"""End-to-end tests of data, backups and migrations."""
