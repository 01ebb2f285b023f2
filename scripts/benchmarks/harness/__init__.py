"""The code that the scenarios share.

options      the command line
stores       new Stonecrop servers and clusters; `deployment` runs the processes of a comparison with other servers
load         the load generator, and the time and memory that a server uses meanwhile
rounds       the order of alternatives in repeated rounds; `noise` decides whether they differ
markdown     tables

`hardware`, `network`, `page_cache` and `usage` measure and control the machine.
"""
