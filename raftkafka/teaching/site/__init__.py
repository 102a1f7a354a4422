"""A static web site that runs the nodes, the simulator and the trace viewer in a browser tab.

Read the modules in this order:

    tab.py       runs a simulator script and streams its trace to the page; also works without a browser
    forced_timeouts.py  explains what became of an election timeout that a student has forced
    build.py     downloads the dependencies and assembles the site
    snapshot.py  prepares Python's memory snapshot at build time and completes it in the browser
    texts.py     the safety rules, the played lessons and the source pages
    pages/       the site's scripts, including the web workers that run Python and decompress its snapshot
    stand_ins/   a replacement for crc32c, which has no build for browsers
"""
