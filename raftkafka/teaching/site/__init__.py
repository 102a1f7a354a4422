"""The cluster as a folder of static files: the nodes, the simulator and the page in a browser tab.

tab         runs a script of the simulator, and tells the page while it does; in the tab and anywhere else
build       fetches what the tab needs, and puts the folder together
frozen      the program as memory, so that a tab goes on where the build has ended
pages/      the page's own part, and the workers that run Python and unpack its memory
stand_ins/  a replacement for crc32c, which has no build for browsers
"""
