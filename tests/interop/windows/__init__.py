"""kbroker on the Windows build of Python, under Wine."""

# needs: java go node git debootstrap micromamba namespaces setsid root
