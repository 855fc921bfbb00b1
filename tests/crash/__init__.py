"""Power failures and failing system calls under one node."""
