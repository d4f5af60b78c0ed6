// Simulates the network links between sites, for regions.py. It forwards IP packets between TUN
// devices, with delay, jitter, loss, and limits on rate and packet size. netem could do most of
// this, but not every kernel has it.
//
//   line FD:SITE ...    the Nth device has the address X.X.X.N; sites are numbers below 8
//
// It reads these commands from standard input, answers each with one line, and exits at EOF:
//   shape FROM TO DELAY_US JITTER_US LOSS_PPM BYTES_A_SECOND QUEUE_US PACKET_BYTES_MAX
//   bytes FROM TO
// A rate or size of 0 means no limit. Both commands are answered with the number of bytes delivered
// so far from site FROM to site TO.
#define _GNU_SOURCE
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

enum { kHostsMax = 32, kSitesMax = 8, kPacketBytesMax = 1500, kPacketsMax = 1 << 17 };

// The settings and counters for one direction of the link between two sites.
struct Way {
  long delay_us, jitter_us, loss_ppm, rate, queue_us, packet_bytes_max;
  double busy_until_us;
  long bytes;
};
struct Packet {
  long due_us, serial;
  int to, size;
  struct Way* way;
  unsigned char bytes[];
};

static struct Way ways[kSitesMax][kSitesMax];
// Entry 0 is the standard input, and entry N is the TUN device of host N.
static struct pollfd inputs[1 + kHostsMax];
static int site_of[1 + kHostsMax], hosts;
static struct Packet* heap[kPacketsMax];  // the packet that is due first is on top
static int packets;

static long now_us(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1000000 + now.tv_nsec / 1000;
}

static int before(const struct Packet* a, const struct Packet* b) {
  return a->due_us != b->due_us ? a->due_us < b->due_us : a->serial < b->serial;
}

static void push(struct Packet* packet) {
  int at = packets++;
  for (; at > 0 && before(packet, heap[(at - 1) / 2]); at = (at - 1) / 2)
    heap[at] = heap[(at - 1) / 2];
  heap[at] = packet;
}

static struct Packet* pop(void) {
  struct Packet *first = heap[0], *last = heap[--packets];
  int at = 0;
  for (int child = 1; child < packets; at = child, child = 2 * at + 1) {
    if (child + 1 < packets && before(heap[child + 1], heap[child])) ++child;
    if (!before(heap[child], last)) break;
    heap[at] = heap[child];
  }
  heap[at] = last;
  return first;
}

static void carry(int from, const unsigned char* bytes, int size) {
  static long serial;
  const int to = size >= 20 && bytes[0] >> 4 == 4 ? bytes[19] : 0;
  if (to < 1 || to > hosts || packets == kPacketsMax) return;
  struct Way* way = &ways[site_of[from]][site_of[to]];
  long leaves_us = now_us();
  if (random() % 1000000 < way->loss_ppm) return;
  if (way->packet_bytes_max > 0 && size > way->packet_bytes_max) return;
  if (way->rate > 0) {
    if (way->busy_until_us > (double)(leaves_us + way->queue_us)) return;
    if (way->busy_until_us < (double)leaves_us) way->busy_until_us = (double)leaves_us;
    way->busy_until_us += size * 1e6 / (double)way->rate;
    leaves_us = (long)way->busy_until_us;
  }
  struct Packet* packet = malloc(sizeof *packet + (size_t)size);
  if (packet == NULL) return;
  const long due_us = leaves_us + way->delay_us + random() % (way->jitter_us + 1);
  *packet = (struct Packet){due_us, ++serial, to, size, way};
  memcpy(packet->bytes, bytes, (size_t)size);
  push(packet);
}

static int obey(void) {
  char command[200], verb[8];
  unsigned from, to;
  struct Way shape;
  if (fgets(command, sizeof command, stdin) == NULL) return 0;
  const int words = sscanf(command, "%7s %u %u %ld %ld %ld %ld %ld %ld", verb, &from, &to,
                           &shape.delay_us, &shape.jitter_us, &shape.loss_ppm, &shape.rate,
                           &shape.queue_us, &shape.packet_bytes_max);
  if (words < 3 || from >= kSitesMax || to >= kSitesMax) return 0;
  struct Way* way = &ways[from][to];
  shape.busy_until_us = way->busy_until_us;
  shape.bytes = way->bytes;
  if (words == 9) *way = shape;
  return printf("%ld\n", way->bytes) > 0 && fflush(stdout) == 0;
}

int main(int argc, char** argv) {
  hosts = argc - 1;
  if (hosts > kHostsMax) return 2;
  for (int host = 1; host <= hosts; ++host) {
    if (sscanf(argv[host], "%d:%d", &inputs[host].fd, &site_of[host]) != 2) return 2;
  }
  for (int each = 0; each <= hosts; ++each) inputs[each].events = POLLIN;
  for (;;) {
    while (packets > 0 && heap[0]->due_us <= now_us()) {
      struct Packet* packet = pop();
      if (write(inputs[packet->to].fd, packet->bytes, (size_t)packet->size) > 0)
        packet->way->bytes += packet->size;
      free(packet);
    }
    long wait_us = packets > 0 ? heap[0]->due_us - now_us() : 1000000;
    if (wait_us < 0) wait_us = 0;
    const struct timespec wait = {wait_us / 1000000, wait_us % 1000000 * 1000};
    if (ppoll(inputs, (nfds_t)hosts + 1, &wait, NULL) <= 0) continue;
    if (inputs[0].revents != 0 && !obey()) return 0;
    for (int host = 1; host <= hosts; ++host) {
      unsigned char bytes[kPacketBytesMax];
      for (int taken = 0; inputs[host].revents != 0 && taken < 64; ++taken) {
        const ssize_t size = read(inputs[host].fd, bytes, sizeof bytes);
        if (size <= 0) break;
        carry(host, bytes, (int)size);
      }
    }
  }
}
