# needs: java go node
