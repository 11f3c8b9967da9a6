// Sends requests that were made beforehand, one in flight on each connection, and counts the answers.
//
//   java Exchanges.java HOST PORT FILE
//
// FILE has one entry for each connection: six ints, and then the request. The ints are the size of the
// request, the least size of a response, the position of a counter in the request (-1: none), the position
// of the error code in the response (-1: none), the value at which the counter returns to 0, and the
// position at which the response must repeat it (-1: none). The counter has 8 bytes, and is raised before
// each request. Sizes and positions leave out the size field of a frame. All responses to a connection
// have the size of the first.
//
// A line SECONDS on standard input is a round. It is answered with the number of exchanges, the seconds
// that they took, the share of a core that this client used, and the median and the 99th percentile of
// the times in ms.

import java.io.BufferedReader;
import java.io.DataInputStream;
import java.io.EOFException;
import java.io.FileInputStream;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.UncheckedIOException;
import java.lang.management.ManagementFactory;
import java.net.InetSocketAddress;
import java.net.StandardSocketOptions;
import java.nio.ByteBuffer;
import java.nio.channels.SelectionKey;
import java.nio.channels.Selector;
import java.nio.channels.SocketChannel;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Locale;

public final class Exchanges {
    private static final int SIZE = 4;
    private static final int TIMES_US = 100_000;
    private static final int ANSWER_BYTES_MAX = 16_384;

    private final Selector selector = Selector.open();
    private final List<Connection> connections = new ArrayList<>();
    private final int[] times = new int[TIMES_US];
    private long exchanges;
    private boolean isOver;
    private int inFlight;

    private final class Connection {
        final SocketChannel channel;
        final ByteBuffer request;
        final ByteBuffer answer = ByteBuffer.allocateDirect(ANSWER_BYTES_MAX);
        int answerBytes; // the least, and once there has been one, the only
        final int counterAt;
        final int errorAt;
        final long counterEnd;
        final int echoAt;
        boolean isFirst = true;
        long sentAt;

        Connection(InetSocketAddress address, DataInputStream in, int requestBytes) throws IOException {
            answerBytes = in.readInt();
            int counter = in.readInt();
            counterAt = counter < 0 ? -1 : counter + SIZE;
            int error = in.readInt();
            errorAt = error < 0 ? -1 : error + SIZE;
            counterEnd = in.readInt();
            int echo = in.readInt();
            echoAt = echo < 0 ? -1 : echo + SIZE;
            request = ByteBuffer.allocateDirect(SIZE + requestBytes);
            request.putInt(requestBytes).put(in.readNBytes(requestBytes));
            channel = SocketChannel.open(address);
            channel.setOption(StandardSocketOptions.TCP_NODELAY, true);
            channel.configureBlocking(false);
            channel.register(selector, SelectionKey.OP_READ, this);
        }

        void send() throws IOException {
            count();
            inFlight++;
            sentAt = System.nanoTime();
            request.clear();
            while (request.hasRemaining()) {
                channel.write(request);
            }
        }

        private void count() {
            if (counterAt >= 0) {
                long next = request.getLong(counterAt) + 1;
                request.putLong(counterAt, next == counterEnd ? 0 : next);
            }
        }

        // Whether the answer is there as a whole.
        boolean receive() throws IOException {
            if (channel.read(answer) < 0) {
                throw new EOFException("the broker closed the connection");
            }
            if (answer.position() < SIZE || answer.position() < SIZE + answer.getInt(0)) {
                return false;
            }
            if (errorAt >= 0 && answer.getShort(errorAt) != 0) {
                throw new IOException("error " + answer.getShort(errorAt));
            }
            int size = answer.getInt(0);
            if (isFirst ? size < answerBytes : size != answerBytes) {
                throw new IOException("an answer of " + size + " bytes, not " + answerBytes);
            }
            if (echoAt >= 0 && answer.getLong(echoAt) != request.getLong(counterAt)) {
                throw new IOException("offset " + answer.getLong(echoAt) + ", not " + request.getLong(counterAt));
            }
            isFirst = false;
            answerBytes = size;
            answer.clear();
            inFlight--;
            return true;
        }
    }

    private Exchanges(String host, int port, String file) throws IOException {
        InetSocketAddress address = new InetSocketAddress(host, port);
        try (DataInputStream in = new DataInputStream(new FileInputStream(file))) {
            while (in.available() > 0) {
                connections.add(new Connection(address, in, in.readInt()));
            }
        }
    }

    private void answered(SelectionKey key) {
        Connection connection = (Connection) key.attachment();
        try {
            if (!connection.receive()) {
                return;
            }
            times[(int) Math.min((System.nanoTime() - connection.sentAt) / 1000, TIMES_US - 1)]++;
            exchanges++;
            if (!isOver) {
                connection.send();
            }
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }

    private void round(double seconds) throws IOException {
        Arrays.fill(times, 0);
        exchanges = 0;
        isOver = false;
        var threads = ManagementFactory.getThreadMXBean();
        long usedBefore = threads.getCurrentThreadCpuTime();
        long started = System.nanoTime();
        long end = started + (long) (seconds * 1e9);
        for (Connection connection : connections) {
            connection.send();
        }
        while (inFlight > 0) {
            selector.select(this::answered, 10_000);
            isOver = System.nanoTime() >= end;
        }
        double took = (System.nanoTime() - started) / 1e9;
        double used = (threads.getCurrentThreadCpuTime() - usedBefore) / 1e9;
        System.out.printf(
            Locale.ROOT, "%d %.6f %.3f %.3f %.3f%n", exchanges, took, used / took, percentile(50), percentile(99));
        System.out.flush();
    }

    private double percentile(int percent) {
        long left = exchanges * percent / 100;
        int us = 0;
        while (us < TIMES_US - 1 && left >= times[us]) {
            left -= times[us++];
        }
        return us / 1e3;
    }

    public static void main(String[] args) throws IOException {
        Exchanges client = new Exchanges(args[0], Integer.parseInt(args[1]), args[2]);
        BufferedReader rounds = new BufferedReader(new InputStreamReader(System.in));
        for (String line = rounds.readLine(); line != null; line = rounds.readLine()) {
            client.round(Double.parseDouble(line));
        }
    }
}
