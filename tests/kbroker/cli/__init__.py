# needs: ps
