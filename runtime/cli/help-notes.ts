/** What you need to know about a command beyond its options. It ends the command's `--help`, and its section of the manual. */

import type { Command } from 'commander';

/** By the words of the command. */
const NOTES: Readonly<Record<string, string>> = {
  start: `
Outside a terminal, it prints a line that scripts can wait for:
  ready ports=2181,2182,2183 ms=412 replicas=3 startMs=268
ms counts from the start of the process, and startMs is the time that the replicas took.

With --join, it prints "joined" while it waits, and exits if the takeover fails.
Without --join, it takes over only from a program that waits for a worker.
It runs only the rc file's pipelines. On an app's data directory, add --replicas 1.
If a plugin has left a timer or a socket, it names them two seconds after the stop, and exits.`,
  status: `
It exits with 1 after 30 s without a response.`,
  doctor: `
It also works while the process runs. In an app's folder, it checks what that app uses.
It checks a backup's folder, but not a bucket.`,
  'config lint': `
It reports what start would reject, and likely mistakes, such as unused topics, cycles,
plaintext secrets and open ports.

It does not run your program. Like config print, doctor, restore and events forget, it
learns an app's handlers and plugins from the app's last start. Before that start, it has
only the rc file. If only your code names the data directory, set THREADKEEPER_DATA_DIR.`,
  'events runs send': `
Without --id, it refuses a run that has ended.`,
  'events import-state': `
It keeps other keys, timers and entries, and reports and skips bad lines.
Integers that are too large for a number become strings, also in set-state.`,
  'events erase': `
From stdin it cannot ask, so add --yes or --dry-run. It reads up to 16 MiB of UTF-8, or of
UTF-16 with a byte order mark. In a line, put double quotes around a key that has outer
spaces, a comma, a semicolon or a tab.`,
  'events move': `
The running process reads the files in an address, so use absolute paths. The user needs
Read and DescribeConfigs on the topics, and Read on their groups. --to also needs a
writer's permissions, and Delete to replace a compacted topic. If your records exceed the
cluster's max.message.bytes, create the topic first.

With --all, a long job or step is interrupted, and starts again on the other side. Stop the
consumers of Kafka clients first, and give all clients the new address afterwards. The old
topics stay on disk, read-only.

To move one topic:
  1. Copy it while the pipelines run.
  2. Stop its publishers. Run events drain and then events pause for each of its pipelines,
     or events will run twice.
  3. Copy it again, and also copy any PIPELINE.state and PIPELINE.dead-letters.
  4. Change the topic's propagator, restart, and run events resume for each pipeline.
To move it back, drain its pipelines, restart with --no-pipelines, and copy with --from.
Then set its propagator to log, and start once with "strict": false.`,
  backup: `
A later run copies only the changes, and the previous backup stays intact until the new one
is synced, so leave space for both. Only verify checks the files that have not changed.
It refuses a DIR that has other data, or that a process has run on. It fails with inMemory
or connect, if a partition is stopped or has lost records, or after 60 s without a quorum.
The data directory needs hard links. DIR can be on any file system.

Before you start on a restored copy, check the machine's clock, because new offsets follow it.
With dataLogDir, first move each N/version-2/log.* to the same path there. If each server
has its own dataDir, copy directory N there.

You can also copy a stopped process's directories, or take a snapshot of the file system.
But a start cannot tell such a copy from the original. So it gives new events the offsets
of lost ones, and does not rewind state on Kafka.`,
  restore: `
--at goes by the clock of the machine that took the moments. If that clock showed your time
twice, the command lists the moments. If it skipped your time, you get the one before.
Check this machine's clock first, because new offsets follow it.`,
  verify: `
A line marked "note" needs no action: it is an unfinished write, a file that the next start
rebuilds, or an accepted loss. A bucket's moment is downloaded into the temporary directory.`,
  purge: `
It is safe while the process runs.`,
  'warm-cache': `
It runs a small app in a temporary folder, reads none of your code, and adds about 6 MB.
The cache is valid for one folder, one version of Node.js and one set of V8's flags. So run
it in the image's last stage, after ENV NODE_OPTIONS. doctor says if the cache is missing.`,
  cli: `
It has every command and option of zkCli 3.9. In an app's folder, it finds that app.
The shell saves its history in $XDG_STATE_HOME/threadkeeper/cli_history, except for addauth.
THREADKEEPER_CLI_HISTORY=off turns that off.

The package's bin/zkCli.sh, zkServer.sh, zkCleanup.sh and zookeeper-server-start.sh take the
arguments of the original scripts. In place of --config, set ZOOCFGDIR.`,
};

export function addHelpNotes(program: Command): void {
  for (const [words, note] of Object.entries(NOTES)) {
    words.split(' ').reduce(subcommandOf, program).addHelpText('after', note);
  }
}

function subcommandOf(parent: Command, name: string): Command {
  const command = parent.commands.find((one) => one.name() === name);
  if (command === undefined) throw new Error(`${parent.name()} has no command ${name}`);
  return command;
}
