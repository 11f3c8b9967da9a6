package io.kbroker;

import java.time.Duration;

/** The requests that a fault rule matches, and its effect. Pass it to {@link Faults#add}. */
public final class Fault extends Arguments<Fault> {
    private Fault() {}

    /** Matches the requests of an API, such as Produce. */
    public static Fault on(String api) {
        return new Fault().api(api);
    }

    /** Matches the requests of all APIs. */
    public static Fault onAnyApi() {
        return new Fault();
    }

    // Generated from here by packaging/generator.
    /** Only this API, such as Produce. */
    public Fault api(String api) { return set("api", api); }

    /** Only the node with this id. */
    public Fault node(long node) { return set("node", node); }

    /** Only this topic. */
    public Fault topic(String topic) { return set("topic", topic); }

    /** Only this partition. */
    public Fault partition(long partition) { return set("partition", partition); }

    /** Only this group. */
    public Fault group(String group) { return set("group", group); }

    /** Only clients with this client.id. */
    public Fault clientId(String clientId) { return set("client_id", clientId); }

    /** Only this transactional.id. */
    public Fault transactionalId(String transactionalId) { return set("transactional_id", transactionalId); }

    /** Respond with this error, such as NOT_COORDINATOR. */
    public Fault error(String error) { return set("error", error); }

    /** Wait so many seconds first. */
    public Fault delay(Duration delay) { return set("delay", delay); }

    /** Neither carry out the request nor respond. */
    public Fault noResponse(boolean noResponse) { return set("no_response", noResponse); }

    /** Close the connection before or after the work (before or after). */
    public Fault disconnect(String disconnect) { return set("disconnect", disconnect); }

    /** With error: carry out the request all the same. */
    public Fault after(boolean after) { return set("after", after); }

    /** Wait first, until the rule is released or removed. */
    public Fault hold(boolean hold) { return set("hold", hold); }

    /** Limit a Fetch to so many bytes, but at least one batch. */
    public Fault maxBytes(long maxBytes) { return set("max_bytes", maxBytes); }

    /** First remove the sender from its group. */
    public Fault evict(boolean evict) { return set("evict", evict); }

    /** First move the leader or coordinator to another node. */
    public Fault move(boolean move) { return set("move", move); }

    /** Let so many matching requests pass first. */
    public Fault skip(long skip) { return set("skip", skip); }

    /** Stop after so many hits. */
    public Fault count(long count) { return set("count", count); }

    /** The share of matching requests to hit (default: 1.0). */
    public Fault probability(double probability) { return set("probability", probability); }

    /** The seed of the random numbers for probability. */
    public Fault seed(long seed) { return set("seed", seed); }

    /** Also hit requests from other brokers. */
    public Fault internal(boolean internal) { return set("internal", internal); }

    /** Send a Fetch to a follower, by preferred_read_replica. */
    public Fault redirect(boolean redirect) { return set("redirect", redirect); }

    /** Stop at the first request of this API after a hit (Metadata or FindCoordinator). */
    public Fault until(String until) { return set("until", until); }

    /** Give the batches of a Fetch wrong checksums. */
    public Fault damage(boolean damage) { return set("damage", damage); }
    // Generated up to here.
}
