import java.util.HashMap;
import java.util.Random;

/** Keeps 350 MiB in a HashMap, and updates random entries. */
public class Cache {
    static final int ENTRIES = 350_000;

    public static void main(String[] arguments) {
        var cache = new HashMap<Integer, byte[]>();
        for (int key = 0; key < ENTRIES; key++) {
            cache.put(key, new byte[1000]);
        }
        var random = new Random(1);
        for (int update = 0; update < ENTRIES; update++) {
            cache.get(random.nextInt(ENTRIES))[0]++;
        }
        System.out.println(cache.size());
    }
}
