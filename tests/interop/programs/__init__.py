"""Programs of our own on widely used libraries, each set up as the library's docs advise."""

# needs: java go node gcc g++ make
