/** The steps of a pipeline with operators, in order: the events that came in, went out and were discarded, and the size of their state. */

import type { ComponentChildren, JSX } from 'preact';
import type { CallCounts, StateSize, StepStatus } from '#core/events/operators/stream-status.js';
import type { PipelineCard } from '#runtime/app/api/page-server/dashboard.js';
import { shortName } from './graph.js';
import { linkTo } from './route.js';
import { TRACK_PX, type TrackRow, Tracks, tracksOf } from './step-tracks.js';
import { Badge, bytesText, Count, Table } from './widgets.js';

/** A step, or one of the ends that an rc file has around its operators. Those have no counts. */
type Row = Pick<StepStatus, 'name' | 'kind' | 'after' | 'topic'> & {
  readonly step?: StepStatus;
  readonly label?: string;
};

const ENDS = ['from', 'to', 'keep', 'handler'];

export function StreamSteps({ pipeline }: { readonly pipeline: PipelineCard }): JSX.Element {
  const rows = rowsOf(pipeline);
  const tracks = tracksOf(rows);
  const width = TRACK_PX * (1 + Math.max(...tracks.flatMap(({ own, passing }) => [own, ...passing])));
  const others = pipeline.outputs.filter((topic) => rows.every((row) => row.topic !== topic));
  return (
    <section class="stream-steps" style={{ '--tracks': `${width}px` }}>
      <h2>
        Steps <small>counted since the start of the process</small>
      </h2>
      <Table
        caption="Steps"
        heads={['Step', 'In', 'Out', 'Discarded', 'State']}
        numbers={[1, 2]}
        keys={rows.map(({ name }) => name)}
        rows={rows.map((row, at) => [
          <Name key="name" row={row} tracks={tracks[at] as TrackRow} />,
          ...figuresOf(row.step),
        ])}
      />
      {others.length > 0 && (
        <p class="quiet">
          It also writes to {others.map((topic, at) => [at > 0 && ', ', <TopicLink key={topic} topic={topic} />])}.
        </p>
      )}
    </section>
  );
}

function rowsOf({ steps = [], outline, inputs }: PipelineCard): readonly Row[] {
  const own = steps.map((step) => ({ ...step, step }));
  if (outline.isDefined) return own;
  const { generator, topic, handler, to } = outline;
  const merged = (inputs ?? []).map((input) => ({ name: ` from ${input}`, kind: 'from', after: [], topic: input }));
  const sources: Row[] = [...merged];
  if (generator !== null) {
    const after = merged.map(({ name }) => name);
    sources.push({ name: ' generator', kind: 'generator', after, label: `generator ${shortName(generator)}` });
  }
  sources.push({ name: ' topic', kind: 'from', after: generator === null ? [] : [' generator'], topic });
  const end = { name: ' end', after: steps.slice(-1).map(({ name }) => name) };
  return [
    ...sources,
    ...own.map((row, at) => (at === 0 ? { ...row, after: [' topic'] } : row)),
    ...(handler === null ? [] : [{ ...end, kind: 'handler', label: `handler ${shortName(handler)}` }]),
    ...(handler !== null || to === null ? [] : [{ ...end, kind: 'to', topic: to }]),
  ];
}

function Name({ row, tracks }: { readonly row: Row; readonly tracks: TrackRow }): JSX.Element {
  const { name, kind, after, topic, label, step } = row;
  const isNamed = step !== undefined && !name.startsWith(kind);
  return (
    <>
      <Tracks row={tracks} isEnd={ENDS.includes(kind)} />
      {topic === undefined ? (
        <b>{label ?? name}</b>
      ) : (
        <>
          <b>{kind}</b> <TopicLink topic={topic} />
        </>
      )}
      {isNamed && <small> {kind}</small>}
      {step !== undefined && step.after.length > 0 && <span class="hidden"> after {after.join(', ')}</span>}
    </>
  );
}

function TopicLink({ topic }: { readonly topic: string }): JSX.Element {
  return <a href={linkTo('topics', { topic })}>{topic}</a>;
}

function figuresOf(step: StepStatus | undefined): readonly ComponentChildren[] {
  if (step === undefined) return [null, null, null, null];
  const discards = Object.entries(step.discarded).map(([cause, count]) => (
    <Badge key={cause} tone="warn">
      {count.toLocaleString()} {cause}
    </Badge>
  ));
  return [
    <Count key="in" value={step.in} />,
    <Count key="out" value={step.out} />,
    discards.length === 0 ? null : discards,
    step.calls ? (
      <Calls key="calls" counts={step.calls} />
    ) : (
      step.state !== undefined && <State key="state" state={step.state} />
    ),
  ];
}

function Calls({ counts }: { readonly counts: CallCounts }): JSX.Element {
  const { running, slots, retrying, retried, calls, totalMs } = counts;
  return (
    <>
      {running} of {slots} calls {retrying > 0 && <Badge tone="warn">{retrying} retrying</Badge>}{' '}
      {calls > 0 && (
        <small class="nowrap">
          {Math.round(totalMs / calls).toLocaleString()} ms each{retried > 0 && `, ${retried.toLocaleString()} retried`}
        </small>
      )}
    </>
  );
}

function State({ state }: { readonly state: StateSize | null }): JSX.Element {
  if (state === null) return <span class="quiet">not loaded</span>;
  return (
    <>
      {entriesText(state.entries)} {state.bytes > 0 && <small class="nowrap">{bytesText(state.bytes)} in memory</small>}
    </>
  );
}

function entriesText(count: number): string {
  return `${count.toLocaleString()} ${count === 1 ? 'entry' : 'entries'}`;
}
