"""Load and abuse: thousands of connections that behave badly beside some that behave, a long run at
full speed, and a disk that fills up.

    python -m tests.interop.load                      # 5,000 connections; --broker apache too
    python -m tests.interop.load soak --minutes 60
"""

# needs: java tmpfs
