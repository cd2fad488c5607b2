/** The worker threads of a stream, with the partitions of each. */

import type { JSX } from 'preact';
import type { ThreadStatus } from '#core/events/operators/stream-status.js';
import { durationText, Table } from './widgets.js';

export function StreamThreads({ threads }: { readonly threads: readonly ThreadStatus[] }): JSX.Element {
  return (
    <section class="stream-threads">
      <h2>
        Threads <small>each runs the steps of its partitions</small>
      </h2>
      <Table
        caption="Threads"
        heads={['Thread', 'Partitions', 'Busy for']}
        keys={threads.map((_, at) => String(at))}
        empty="It has no threads."
        rows={threads.map(({ thread, partitions, busyMs }) => [
          <b key="thread">{thread}</b>,
          partitions.join(', ') || <span class="quiet">none</span>,
          durationText(busyMs),
        ])}
      />
    </section>
  );
}
