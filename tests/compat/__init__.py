# needs: java ps
