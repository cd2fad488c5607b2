/** The event time of each partition: where it stands, when the next window closes, and what holds it. */

import type { ComponentChildren, JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { PartitionTime } from '#core/events/operators/stream-status.js';
import { Badge, capitalized, countText, distanceText, durationText, Instant, Table, timeText } from './widgets.js';

const FIRST_ROWS = 8;

export function StreamTime({ times }: { readonly times: readonly PartitionTime[] }): JSX.Element {
  const [showsAll, setShowsAll] = useState(false);
  const begun = times.filter(({ newestMs, watermarkMs }) => newestMs !== null || watermarkMs !== null);
  const first = new Set(begun.toSorted(byInterest).slice(0, FIRST_ROWS));
  const shown = begun.filter((time) => showsAll || first.has(time));
  const hasSeveralClocks = new Set(times.map(({ operator }) => operator)).size > 1;
  const unused = new Set(times.map(({ partition }) => partition));
  for (const { partition } of begun) unused.delete(partition);
  return (
    <section class="stream-time">
      <h2>
        Event time <small>a window closes when the watermark reaches its end</small>
      </h2>
      <Table
        caption="Event time"
        heads={['Partition', 'Watermark', 'Newest event', 'Next close', 'Waits for']}
        keys={shown.map(({ partition, operator }) => `${partition} ${operator}`)}
        empty={
          times.length === 0
            ? 'Its state is not loaded yet. A paused pipeline loads it when you resume it.'
            : 'No event has come yet.'
        }
        rows={shown.map((time) => cellsOf(time, { hasSeveralClocks }))}
      />
      {shown.length < begun.length && (
        <button type="button" class="small" onClick={() => setShowsAll(true)}>
          Show all {begun.length}
        </button>
      )}
      {begun.length > 0 && unused.size > 0 && (
        <p class="quiet">
          {countText(unused.size, 'other partition')} {unused.size === 1 ? 'has' : 'have'} had no event.
        </p>
      )}
    </section>
  );
}

/** Those that are held come first, and then those whose next result is the oldest. */
function byInterest(a: PartitionTime, b: PartitionTime): number {
  const rankOf = ({ heldBy }: PartitionTime): number => (heldBy === null ? 2 : Number(heldBy === 'events'));
  return rankOf(a) - rankOf(b) || (a.nextCloseMs ?? 0) - (b.nextCloseMs ?? 0);
}

function cellsOf(time: PartitionTime, { hasSeveralClocks }: { hasSeveralClocks: boolean }): ComponentChildren[] {
  const { partition, operator, watermarkMs, newestMs, nextCloseMs, nextStep } = time;
  const behindMs = newestMs === null || watermarkMs === null ? 0 : newestMs - watermarkMs;
  return [
    <>
      <b>{partition}</b> {hasSeveralClocks && <small>{operator}</small>}
    </>,
    <Time key="watermark" ms={watermarkMs} absent="not moved yet">
      {behindMs > 0 && `${durationText(behindMs)} behind the newest event`}
    </Time>,
    <Time key="newest" ms={newestMs} absent="none yet">
      {newestMs !== null && distanceText(newestMs)}
    </Time>,
    <Time key="close" ms={nextCloseMs} absent="nothing is open">
      in step {nextStep}
    </Time>,
    <Wait key="wait" {...time} />,
  ];
}

function Time({
  ms,
  absent,
  children,
}: {
  ms: number | null;
  absent: string;
  children: ComponentChildren;
}): JSX.Element {
  if (ms === null) return <span class="quiet">{absent}</span>;
  return (
    <div>
      <Instant ms={ms} />
      <small>{children}</small>
    </div>
  );
}

function Wait({ heldBy, cause, nextCloseMs, outOfOrderMs, idleCloseAtMs }: PartitionTime): JSX.Element {
  if (heldBy === null) return <span class="quiet">nothing</span>;
  if (heldBy !== 'events')
    return (
      <div>
        <Badge tone="warn">Held</Badge> {capitalized(cause ?? '')}
      </div>
    );
  const byIdle = (atMs: number) => (atMs > Date.now() ? `or idleMs closes it ${distanceText(atMs)}` : 'or for idleMs');
  return (
    <div>
      An event of {timeText((nextCloseMs ?? 0) + (outOfOrderMs ?? 0))} or later
      <small>{idleCloseAtMs === null ? 'without idleMs, it stays open until then' : byIdle(idleCloseAtMs)}</small>
    </div>
  );
}
