"""The scenarios of scripts/bench. `harness` has the code that they share.

A scenario is a module that `main.SCENARIOS` names. Its docstring is its help text, and it defines these functions:

    add_options(parser)              declares its options
    check_options(parser, options)   refuses invalid combinations; optional
    run(options)                     prints the figures, and returns whether all bounds are met
"""
