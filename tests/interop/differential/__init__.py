# needs: java gcc
