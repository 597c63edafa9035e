package chronik.junit;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.io.InputStream;
import java.nio.channels.Channels;
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.nio.file.StandardOpenOption;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.Locale;

/** Finds the binary. That of this jar is unpacked once for each user, into a directory that has its hash as the name. */
final class Binary {
  private Binary() {}

  // Other JVMs may unpack at the same time. The lock only saves the threads of this one the work.
  static synchronized Path find() {
    var named = System.getenv("CHRONIK_TEST_BINARY");
    if (named != null && !named.isEmpty()) return Path.of(named);

    var resource = platform() + "/chronik";
    try (var hash = Binary.class.getResourceAsStream(resource + ".sha256")) {
      if (hash == null) {
        throw new ChronikException("this jar has no chronik binary for " + platform() + ": use that of a full release, "
            + "or name a binary in CHRONIK_TEST_BINARY. On Windows, use WSL.");
      }
      var file = cache().resolve(new String(hash.readAllBytes(), UTF_8).strip()).resolve("chronik");
      if (!Files.isExecutable(file)) unpack(resource, file);
      return file;
    } catch (IOException e) {
      throw new ChronikException("cannot unpack the chronik binary; XDG_CACHE_HOME chooses another place", e);
    }
  }

  private static String platform() {
    var system = System.getProperty("os.name").toLowerCase(Locale.ROOT);
    var arch = System.getProperty("os.arch").replace("x86_64", "amd64").replace("aarch64", "arm64");
    return (system.startsWith("mac") ? "darwin" : system) + "-" + arch;
  }

  /** The directory for temporary files would not do: another user could put a program there. */
  private static Path cache() {
    var chosen = System.getenv("XDG_CACHE_HOME");
    var base = chosen == null || chosen.isEmpty() ? Path.of(System.getProperty("user.home"), ".cache") : Path.of(chosen);
    return base.resolve("chronik").toAbsolutePath();
  }

  /** The file gets its name only when it is complete, closed and on the disk. So nobody runs a part of it. */
  private static void unpack(String resource, Path file) throws IOException {
    var part = Files.createTempFile(Files.createDirectories(file.getParent()), "chronik", ".part");
    try {
      try (InputStream in = Binary.class.getResourceAsStream(resource);
          var out = FileChannel.open(part, StandardOpenOption.WRITE)) {
        in.transferTo(Channels.newOutputStream(out));
        out.force(true);
      }
      Files.setPosixFilePermissions(part, PosixFilePermissions.fromString("rwxr-xr-x"));
      Files.move(part, file, StandardCopyOption.ATOMIC_MOVE);
    } finally {
      Files.deleteIfExists(part);
    }
  }
}
