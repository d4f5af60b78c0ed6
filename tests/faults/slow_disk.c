// A slow disk, for LD_PRELOAD; see SlowDisk in sick_zone.py.
//
// A sync takes as many milliseconds as the file $SLOW_DISK_DELAY has bytes, and then adds a byte to
// the file $SLOW_DISK_SYNCS. It never reaches the real disk, whose delays would add to that time.
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

int fsync(int fd) {
  struct stat delay;
  if (stat(getenv("SLOW_DISK_DELAY"), &delay) != 0) return -1;
  struct timespec left = {delay.st_size / 1000, delay.st_size % 1000 * 1000000};
  while (nanosleep(&left, &left) != 0 && errno == EINTR) continue;

  const int syncs = open(getenv("SLOW_DISK_SYNCS"), O_WRONLY | O_APPEND | O_CLOEXEC);
  if (syncs < 0) return -1;
  const ssize_t written = write(syncs, ".", 1);
  close(syncs);
  return written == 1 ? 0 : -1;
}

int fdatasync(int fd) { return fsync(fd); }
