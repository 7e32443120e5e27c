"""What the tests in Python share. A script adds the folder tests/ to `sys.path` to import it."""
