# needs: java go node mount namespaces
