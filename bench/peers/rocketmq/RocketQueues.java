import java.nio.ByteBuffer;
import java.time.Instant;
import java.util.*;
import java.util.concurrent.atomic.*;
import java.util.function.*;
import org.apache.rocketmq.client.consumer.*;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.*;

/**
 * The modes delay and lateness of RocketLoad. They do what the modes of the same names in bench/load do.
 * Each queue has a thread that pulls, because a push consumer takes seconds to find its queues.
 */
@SuppressWarnings("deprecation")
class RocketQueues {
    static final long SCATTER_STEP = Integer.MAX_VALUE, COLD_MS = 8000;
    static final int PULL_MESSAGES = 1024;

    final int records = RocketLoad.i("records"), queues = RocketLoad.i("queues"), rounds = RocketLoad.i("rounds");
    final long lengthMs = RocketLoad.i("lengthms"), warmUpMs = RocketLoad.i("warmupms"), maxMs = RocketLoad.i("maxtime") * 1000L;
    final DefaultMQProducer producer = new DefaultMQProducer("load-p");
    final DefaultMQPullConsumer consumer = new DefaultMQPullConsumer("load-c");
    final AtomicLong errors = new AtomicLong();

    void run(String mode) throws Exception {
        producer.setNamesrvAddr(RocketLoad.o.get("ns"));
        producer.setSendMsgTimeout(10000);
        producer.start();
        consumer.setNamesrvAddr(RocketLoad.o.get("ns"));
        consumer.start();
        switch (mode) {
            case "delay" -> {
                // A cold JVM may need so long for its first messages that they would be due before they are acknowledged.
                send(create(rounds), 1, RocketLoad.i("inflight"), System.currentTimeMillis() + COLD_MS, (m, i) -> m.setDelayTimeMs(1000));
                for (int round = 0; round < rounds; round++) delay(create(round));
            }
            case "lateness" -> lateness(create(0));
        }
    }

    /** Creates a topic. A new broker takes a while to register with the name server. */
    String create(int round) throws Exception {
        String topic = RocketLoad.o.get("topic") + "-" + round;
        for (int tries = 0; ; tries++) {
            try {
                producer.createTopic("TBW102", topic, queues, null);
                if (producer.fetchPublishMessageQueues(topic).size() == queues) return topic;
                throw new Exception("topic " + topic + " lacks queues");
            } catch (Exception e) {
                if (tries == 120) throw e;
                Thread.sleep(250);
            }
        }
    }

    void delay(String topic) throws Exception {
        // The timer releases a slot at the end of its second, so a whole second adds no waiting.
        long start = System.currentTimeMillis(), due = (start + lengthMs + warmUpMs) / 1000 * 1000 + 1000;
        Delayed received = new Delayed(topic, i -> due, at -> true);
        double[] before = RocketLoad.cpu();
        long began = System.nanoTime();
        long sent = send(topic, 1, RocketLoad.i("inflight"), start + lengthMs, (m, i) -> m.setDeliverTimeMs(due));
        RocketLoad.report("produce", sent, (System.nanoTime() - began) / 1e9, null, 0, before, sent, errors.get());
        if (System.currentTimeMillis() > due) throw new Exception("the last message was acknowledged after it was due");
        received.await("release", due, sent, start + maxMs);
    }

    void lateness(String topic) throws Exception {
        long start = System.currentTimeMillis();
        LongUnaryOperator due = i -> start + i * SCATTER_STEP % records;
        AtomicLong from = new AtomicLong(Long.MAX_VALUE);
        Delayed received = new Delayed(topic, due, at -> at >= from.get() && at - from.get() < lengthMs);
        sendAll(topic, 1, RocketLoad.i("inflight"), (m, i) -> m.setDeliverTimeMs(due.applyAsLong(i)));
        from.set(System.currentTimeMillis() + warmUpMs);
        received.await("lateness", from.get(), lengthMs, start + maxMs);
    }

    void sendAll(String topic, int batch, int inFlight, ObjLongConsumer<Message> describe) throws Exception {
        long sent = send(topic, batch, inFlight, System.currentTimeMillis() + maxMs, describe);
        if (sent < records) throw new Exception("sent only " + sent + " of " + records + " messages " + RocketLoad.firstError);
    }

    /** Sends numbered messages until all are sent or it is endMs, and returns their count when they are acknowledged. */
    long send(String topic, int batch, int inFlight, long endMs, ObjLongConsumer<Message> describe) throws Exception {
        byte[] body = new byte[RocketLoad.i("size")];
        new Random(1).nextBytes(body);
        RocketLoad.Window window = new RocketLoad.Window(inFlight);
        AtomicLong acknowledged = new AtomicLong();
        long sent = 0;
        while (sent < records && System.currentTimeMillis() < endMs && errors.get() == 0) {
            List<Message> messages = new ArrayList<>(batch);
            for (; messages.size() < batch && sent < records; sent++) {
                Message m = new Message(topic, ByteBuffer.wrap(body.clone()).putLong(sent).array());
                describe.accept(m, sent);
                messages.add(m);
            }
            window.acquire();
            new RocketLoad.Sending(producer, messages, window, errors, took -> acknowledged.addAndGet(messages.size())).send();
        }
        window.awaitAll(60);
        if (acknowledged.get() != sent) throw new Exception(acknowledged + " of " + sent + " messages were acknowledged: " + RocketLoad.firstError);
        return sent;
    }

    interface Pull { PullResult from(MessageQueue queue, long offset) throws Exception; }
    interface Receipt { void of(long number, long nowUs); }

    /** Reads all queues of a topic. A message that is delivered twice counts once. */
    class Pulling {
        final AtomicIntegerArray seen = new AtomicIntegerArray(records);
        volatile boolean stopped;

        Pulling(String topic, Pull pull, Receipt receipt) throws Exception {
            for (MessageQueue q : consumer.fetchSubscribeMessageQueues(topic)) new Thread(() -> read(q, pull, receipt)).start();
        }

        void read(MessageQueue q, Pull pull, Receipt receipt) {
            try {
                for (long offset = 0; !stopped; ) {
                    PullResult result = pull.from(q, offset);
                    Instant now = Instant.now();
                    long nowUs = now.getEpochSecond() * 1_000_000 + now.getNano() / 1000;
                    if (result.getPullStatus() == PullStatus.NO_NEW_MSG) Thread.sleep(10);
                    for (MessageExt m : Objects.requireNonNullElse(result.getMsgFoundList(), List.<MessageExt>of())) {
                        long i = ByteBuffer.wrap(m.getBody()).getLong();
                        if (seen.getAndSet((int) i, 1) == 0) receipt.of(i, nowUs);
                    }
                    offset = result.getNextBeginOffset();
                }
            } catch (Exception e) {
                if (!stopped) RocketLoad.fail(errors, e);
            }
        }

        /** Stops reading when count has reached want. Anything else at endMs is an error. */
        void await(AtomicLong count, long want, long endMs) throws Exception {
            while (count.get() < want && errors.get() == 0 && System.currentTimeMillis() < endMs) Thread.sleep(1);
            stopped = true;
            if (count.get() != want) RocketLoad.fail(errors, new Exception("received " + count + " of " + want + " messages"));
        }
    }

    /** Receives delayed messages. Only those whose due time isMeasured accepts count towards the result. */
    class Delayed {
        final AtomicLong measured = new AtomicLong(), early = new AtomicLong();
        final long[] latenessNs = new long[records];
        final Pulling pulling;

        Delayed(String topic, LongUnaryOperator due, LongPredicate isMeasured) throws Exception {
            pulling = new Pulling(topic, (q, offset) -> consumer.pullBlockIfNotFound(q, "*", offset, PULL_MESSAGES), (i, nowUs) -> {
                long dueMs = due.applyAsLong(i), lateUs = nowUs - dueMs * 1000;
                if (lateUs < 0) early.incrementAndGet();
                if (isMeasured.test(dueMs)) add(lateUs * 1000);
            });
        }

        synchronized void add(long lateNs) {
            latenessNs[measured.intValue()] = lateNs;
            measured.incrementAndGet();
        }

        void await(String phase, long fromMs, long want, long endMs) throws Exception {
            Thread.sleep(Math.max(fromMs - System.currentTimeMillis(), 0));
            double[] before = RocketLoad.cpu();
            pulling.await(measured, want, endMs);
            double seconds = (System.currentTimeMillis() - fromMs) / 1e3;
            RocketLoad.report(phase, measured.get(), seconds, latenessNs, measured.intValue(), before, want, errors.get(), early.get());
        }
    }
}
