import java.util.*;
import org.apache.kafka.clients.admin.*;

/** Creates a topic, and waits two minutes for the broker to start. Arguments: BROKER TOPIC. */
public class CreateTopic {
    public static void main(String[] args) throws Exception {
        try (var admin = Admin.create(Map.of("bootstrap.servers", args[0], "default.api.timeout.ms", 120_000))) {
            admin.createTopics(List.of(new NewTopic(args[1], 2, (short) 1))).all().get();
        }
    }
}
