package io.kbroker;

/** One node of a cluster. Its address and its data stay while it is down. */
public final class Node {
    private final KBroker cluster;
    private final NodeAddress address;

    Node(KBroker cluster, NodeAddress address) {
        this.cluster = cluster;
        this.address = address;
    }

    /** Returns the node's id. Ids count from 1. */
    public int id() {
        return address.id();
    }

    /** Returns the HOST:PORT of this node alone. */
    public String bootstrap() {
        return address.bootstrap();
    }

    /** Shuts the node down cleanly. */
    public void stop() {
        cluster.stop(id());
    }

    /** Crashes the node. */
    public void kill() {
        cluster.kill(id());
    }

    /** Starts the node after {@link #stop} or {@link #kill}. */
    public void start() {
        cluster.start(id());
    }

    /** Makes the node hang, with its connections open. */
    public void pause() {
        cluster.pause(id());
    }

    /** Lets the node continue after {@link #pause}. */
    public void resume() {
        cluster.resume(id());
    }

    @Override
    public String toString() {
        return "node " + id() + " at " + bootstrap();
    }
}
