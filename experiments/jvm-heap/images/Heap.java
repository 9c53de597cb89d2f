/** Prints the JVM's limits. With an argument, it then allocates 1 GiB, of which that many MiB are live at any time. */
public class Heap {
    private static final int CHUNKS_PER_MIB = 32;

    public static void main(String[] args) {
        System.out.println("version=" + Runtime.version());
        System.out.println("heap_mib=" + Runtime.getRuntime().maxMemory() / (1024 * 1024));
        System.out.println("cpus=" + Runtime.getRuntime().availableProcessors());
        if (args.length == 0) {
            return;
        }
        int liveChunks = Integer.parseInt(args[0]) * CHUNKS_PER_MIB;
        var queue = new java.util.ArrayDeque<byte[]>();
        for (int chunk = 0; chunk < 1024 * CHUNKS_PER_MIB; chunk++) {
            queue.addLast(new byte[1024 * 1024 / CHUNKS_PER_MIB]);
            if (queue.size() > liveChunks) {
                queue.removeFirst();
            }
        }
    }
}
