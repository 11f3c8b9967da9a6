# needs: java
