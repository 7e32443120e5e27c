//! The types of the read API, which the server, the pages and the command line share.
