// Sends requests that were made beforehand, one in flight on each connection, and counts the answers.
//
//   java Exchanges.java HOST PORT FILE [woken]
//
// FILE has one entry a connection: the size of the request, the least size of an answer, the size and
// the position of the counter, the start of the batch whose CRC covers it (-1: none), the position of
// the error code in the answer (-1: none), the value at which a counter of 8 bytes returns to 0 (0: never),
// the position at which the answer must repeat it (-1: none), all as ints, then the request.
// The counter is a number in
// the request; each request has it one higher, the first too (size 0: none). Sizes and positions
// are those without the size field of a frame. All answers to a connection have the size of the first.
//
// With `woken`, entries come in pairs: a fetch that waits at the end of a partition, and an append that
// wakes it. A pair is one exchange. Half of the fetches wait while the others are woken.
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
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Locale;
import java.util.zip.CRC32C;

public final class Exchanges {
    private static final int SIZE = 4;
    private static final int CRC_AT = 17;
    private static final int CRC_FROM = 21;
    private static final int BATCH_LENGTH_AT = 8;
    private static final int LOG_OVERHEAD = 12;
    private static final int TIMES_US = 100_000;
    private static final int ANSWER_BYTES_MAX = 16_384;

    private final Selector selector = Selector.open();
    private final List<Connection> connections = new ArrayList<>();
    private final ArrayDeque<Connection> waiting = new ArrayDeque<>(); // fetches that are to be woken
    private final boolean isWoken;
    private final int[] times = new int[TIMES_US];
    private long exchanges;
    private boolean isOver;
    private int inFlight;

    private final class Connection {
        final SocketChannel channel;
        final ByteBuffer request;
        final ByteBuffer answer = ByteBuffer.allocateDirect(ANSWER_BYTES_MAX);
        int answerBytes; // the least, and once there has been one, the only
        final int counterBytes;
        final int counterAt;
        final int batchAt;
        final int errorAt;
        final long counterEnd;
        final int echoAt;
        Connection partner; // an append's fetch, a fetch's append
        boolean isFetch;
        boolean isFirst = true;
        boolean isAnswered = true;
        long sentAt;

        Connection(InetSocketAddress address, DataInputStream in, int requestBytes) throws IOException {
            answerBytes = in.readInt();
            counterBytes = in.readInt();
            counterAt = in.readInt() + SIZE;
            int batch = in.readInt();
            batchAt = batch < 0 ? -1 : batch + SIZE;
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
            isAnswered = false;
            inFlight++;
            sentAt = System.nanoTime();
            request.clear();
            while (request.hasRemaining()) {
                channel.write(request);
            }
        }

        private void count() {
            if (counterBytes == Integer.BYTES) {
                request.putInt(counterAt, request.getInt(counterAt) + 1);
            } else if (counterBytes == Long.BYTES) {
                long next = request.getLong(counterAt) + 1;
                request.putLong(counterAt, next == counterEnd ? 0 : next);
            }
            if (batchAt >= 0) {
                int end = batchAt + LOG_OVERHEAD + request.getInt(batchAt + BATCH_LENGTH_AT);
                CRC32C crc = new CRC32C();
                request.clear();
                crc.update(request.slice(batchAt + CRC_FROM, end - batchAt - CRC_FROM));
                request.putInt(batchAt + CRC_AT, (int) crc.getValue());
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
            isAnswered = true;
            inFlight--;
            return true;
        }
    }

    private Exchanges(String host, int port, String file, boolean isWoken) throws IOException {
        this.isWoken = isWoken;
        InetSocketAddress address = new InetSocketAddress(host, port);
        try (DataInputStream in = new DataInputStream(new FileInputStream(file))) {
            while (in.available() > 0) {
                connections.add(new Connection(address, in, in.readInt()));
            }
        }
        for (int i = 0; isWoken && i < connections.size(); i += 2) {
            Connection fetch = connections.get(i);
            fetch.isFetch = true;
            fetch.partner = connections.get(i + 1);
            fetch.partner.partner = fetch;
        }
    }

    private void begin(Connection connection) throws IOException {
        connection.send();
        if (isWoken) {
            waiting.add(connection.partner);
        }
    }

    private void wake() throws IOException {
        while (waiting.size() > (isOver ? 0 : connections.size() / 4)) {
            waiting.remove().send();
        }
    }

    private void answered(SelectionKey key) {
        Connection connection = (Connection) key.attachment();
        try {
            if (!connection.receive() || (isWoken && !connection.partner.isAnswered)) {
                return;
            }
            Connection first = isWoken && !connection.isFetch ? connection.partner : connection;
            // A fetch's time is that since the append.
            long since = isWoken ? first.partner.sentAt : first.sentAt;
            times[(int) Math.min((System.nanoTime() - since) / 1000, TIMES_US - 1)]++;
            exchanges++;
            if (!isOver) {
                begin(first);
            }
            wake();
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
        for (int i = 0; i < connections.size(); i += isWoken ? 2 : 1) {
            begin(connections.get(i));
        }
        wake();
        while (inFlight > 0) {
            selector.select(this::answered, 10_000);
            if (!isOver && System.nanoTime() >= end) {
                isOver = true;
                wake();
            }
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
        boolean isWoken = args.length > 3 && args[3].equals("woken");
        Exchanges client = new Exchanges(args[0], Integer.parseInt(args[1]), args[2], isWoken);
        BufferedReader rounds = new BufferedReader(new InputStreamReader(System.in));
        for (String line = rounds.readLine(); line != null; line = rounds.readLine()) {
            client.round(Double.parseDouble(line));
        }
    }
}
