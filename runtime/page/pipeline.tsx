/** One pipeline: its health, its counts, its last hour, and tabs with its events, state and timers. */

import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { Dashboard, PipelineCard } from '#runtime/app/api/page-server/dashboard.js';
import { Action, type Send } from './action.js';
import { HistoryCharts } from './chart.js';
import { shortName } from './graph.js';
import { Findings, HealthBadge, hasBacklog, isQueue, isReader, nounOf, progressOf } from './health.js';
import { KeptTables } from './kept-tables.js';
import { Letters } from './letters.js';
import { Notices } from './notices.js';
import { Keys, Parked, ProblemKeys, Unfinished } from './pipeline-lists.js';
import { Reprocess } from './reprocess.js';
import { useAnswer } from './requests.js';
import { linkTo, type ViewProps } from './route.js';
import { PhaseTiles, useOverviews } from './run-phases.js';
import { StreamSteps } from './stream-steps.js';
import { StreamThreads } from './stream-threads.js';
import { StreamTime } from './stream-time.js';
import { Tenants } from './tenants.js';
import {
  bytesText,
  capitalized,
  countText,
  durationText,
  Heading,
  Loading,
  Pending,
  Problem,
  rateText,
} from './widgets.js';

const PARENT = { title: 'Pipelines', href: linkTo('pipelines') };
/** The process keeps this many dead letters in memory, and counts no further. */

export function PipelineView({ dashboard, ...props }: ViewProps): JSX.Element {
  return dashboard === null ? <Loading /> : <OnePipeline dashboard={dashboard} {...props} />;
}

function OnePipeline({ dashboard, refresh, params }: ViewProps & { readonly dashboard: Dashboard }): JSX.Element {
  const pipeline = dashboard.pipelines.find(({ name }) => name === params.name);
  const withRuns = useAnswer<readonly string[]>('runs.pipelines', {}, { everyMs: 5000 }).answer;
  if (pipeline === undefined) {
    return (
      <>
        <Heading title={params.name ?? ''} parent={PARENT} />
        <Problem text="There is no pipeline with this name." />
      </>
    );
  }
  const { name, state, steps, eventTime } = pipeline;
  const hasRuns = isQueue(pipeline) || withRuns?.includes(name) === true;
  const findings = [...dashboard.findings, ...pipeline.findings];
  // A spare process is no finding, because nobody must act on it.
  const hasSpareProcess =
    pipeline.partitionProblem !== undefined && findings.every(({ code }) => code !== 'partitions-wait');
  const isRunning = state === 'running' && !pipeline.tasks?.isPaused;
  const toggle = (send: Send) =>
    send(isRunning ? 'pipelines.pause' : 'pipelines.resume', { pipeline: name }).then(refresh);
  return (
    <>
      <Heading title={name} parent={PARENT} badge={<HealthBadge pipeline={pipeline} />}>
        {hasRuns && <a href={linkTo('runs', { pipeline: name })}>Show runs</a>}
        {steps !== undefined && <Reprocess pipeline={name} onDone={refresh} />}
        <Action key={String(isRunning)} act={toggle}>
          {isRunning ? 'Pause' : 'Resume'}
        </Action>
      </Heading>
      {steps === undefined && <Steps pipeline={pipeline} />}
      {findings.length > 0 && (
        <div class="card summary">
          <Findings findings={findings} />
        </div>
      )}
      <Notices notices={noticesOf(pipeline, dashboard)} shownIn={name} />
      {hasSpareProcess && <p class="quiet">One process reports: {pipeline.partitionProblem}</p>}
      {hasRuns && <RunTiles pipeline={name} />}
      <Tiles pipeline={pipeline} hasRuns={hasRuns} />
      <KeptTables pipeline={pipeline} params={params} refresh={refresh} />
      {steps !== undefined && <StreamSteps pipeline={pipeline} />}
      {eventTime !== undefined && <StreamTime times={eventTime} />}
      {pipeline.threads !== undefined && <StreamThreads threads={pipeline.threads} />}
      {isReader(pipeline) && <HistoryCharts pipeline={name} noun={nounOf([pipeline])} />}
      <Tabs pipeline={pipeline} params={params} />
    </>
  );
}

/** Its own, and those of the topics that it reads. */
function noticesOf({ notices = [], topic, inputs = [] }: PipelineCard, { notices: others = [] }: Dashboard) {
  return [...notices, ...others.filter((one) => one.topic === topic || inputs.some((input) => input === one.topic))];
}

function RunTiles({ pipeline }: { readonly pipeline: string }): JSX.Element {
  const { answer, problem } = useOverviews({ pipeline });
  return answer?.[0] === undefined ? (
    <Pending answer={answer} problem={problem} />
  ) : (
    <PhaseTiles overview={answer[0]} />
  );
}

function Steps({ pipeline: { outline, outputs } }: { readonly pipeline: PipelineCard }): JSX.Element {
  const { generator, topic, operators, handler } = outline;
  const link = (name: string) => <a href={linkTo('topics', { topic: name })}>{name}</a>;
  return (
    <ol class="steps" aria-label="Steps">
      {generator !== null && <li>generator {shortName(generator)}</li>}
      <li>topic {link(topic)}</li>
      {operators.map((operator, index) => (
        <li key={index}>{shortName(operator)}</li>
      ))}
      {handler !== null && <li>handler {shortName(handler)}</li>}
      {outputs.length > 0 && (
        <li>
          {outputs.length === 1 ? 'topic' : 'topics'} {outputs.map((name, index) => [index > 0 && ', ', link(name)])}
        </li>
      )}
    </ol>
  );
}

type Tile = readonly [name: string, value: string, note: string];

function Tiles({ pipeline, hasRuns }: { readonly pipeline: PipelineCard; readonly hasRuns: boolean }): JSX.Element {
  const { outline, generated, dropped, skipped, expired, cancelled, duplicates, discarded = {} } = pipeline;
  const lost = Object.entries({ dropped, skipped, expired, cancelled, duplicates, ...discarded }).filter(
    ([, count]) => count > 0,
  );
  const tiles: Tile[] = isReader(pipeline) ? [...handlerTiles(pipeline, { hasRuns }), ...stateTiles(pipeline)] : [];
  if (!isReader(pipeline) && hasBacklog(pipeline))
    tiles.push(['Waiting', pipeline.work.waiting.toLocaleString(), 'in its inputs']);
  // A stream's merge only passes on what its steps `from` count.
  const isMerged = outline.isDefined && pipeline.inputs !== undefined;
  if (outline.generator !== null && !isMerged)
    tiles.unshift(['Generated', generated.toLocaleString(), 'since the start']);
  if (lost.length > 0) {
    const causes = lost.map(([cause, count]) => `${count.toLocaleString()} ${cause}`).join(', ');
    tiles.push(['Discarded', lost.reduce((sum, [, count]) => sum + count, 0).toLocaleString(), causes]);
  }
  return (
    <dl class="tiles">
      {tiles.map(([name, value, note]) => (
        <div key={name} class="card">
          <dt>{name}</dt>
          <dd>
            {value} <small>{note}</small>
          </dd>
        </div>
      ))}
    </dl>
  );
}

/**
 * For a pipeline with runs, these tiles avoid the names of phases. The tiles count work, and one run can have many steps at once, so
 * "running" would have two meanings.
 */
function handlerTiles(pipeline: PipelineCard, { hasRuns }: { readonly hasRuns: boolean }): Tile[] {
  const { work, slots, tasks, deadLetters, skipped, handlerMs, calls } = pipeline;
  const { handled, rate, callMs } = progressOf(pipeline);
  const noun = nounOf([pipeline]);
  const oldest = work.oldestWaitingMs === null ? '' : `oldest ${durationText(work.oldestWaitingMs)}, `;
  const delayed = `${work.delayed.toLocaleString()} delayed`;
  const note = hasRuns && noun !== 'jobs' ? 'events and steps' : delayed;
  const retried = pipeline.retried + (tasks?.retried ?? 0);
  const failed = retried + deadLetters + skipped + (tasks?.failed ?? 0);
  const [done, waiting, running, errors, perCall]: readonly [Tile, Tile, Tile, Tile, Tile] = [
    [
      noun === 'events' ? 'Handled' : `${capitalized(noun)} done`,
      handled.toLocaleString(),
      `${rateText(rate)} per second`,
    ],
    [hasRuns ? 'Backlog' : 'Waiting', work.waiting.toLocaleString(), oldest + note],
    [hasRuns ? 'Busy' : 'Running', work.running.toLocaleString(), `of ${countText(slots, 'slot')}`],
    ['Errors', failed.toLocaleString(), `${retried.toLocaleString()} retried`],
    ['Per call', durationText(callMs), countText(callMs === handlerMs ? calls : (tasks?.calls ?? 0), 'call')],
  ];
  return hasOnlyOperators(pipeline) ? [done, waiting, errors] : [done, waiting, running, errors, perCall];
}

/** Such a pipeline runs batches, so it has no slots, calls or running events to speak of. */
function hasOnlyOperators({ steps, outline }: PipelineCard): boolean {
  return steps !== undefined && outline.handler === null;
}

function stateTiles({ steps = [] }: PipelineCard): Tile[] {
  const sizes = steps.flatMap(({ state }) => state ?? []);
  if (sizes.length === 0) return [];
  const sum = (of: 'entries' | 'bytes'): number => sizes.reduce((all, size) => all + size[of], 0);
  return [['State entries', sum('entries').toLocaleString(), `${bytesText(sum('bytes'))} in memory`]];
}

const TAB_NAMES: Readonly<Record<string, string>> = { state: 'State and timers', failed: 'Dead letters' };
/** Unlike the tiles, these have no tasks. */
const EVENT_TABS = ['running', 'retrying', 'delayed'];

function Tabs({
  pipeline,
  params,
}: {
  readonly pipeline: PipelineCard;
  readonly params: ViewProps['params'];
}): JSX.Element {
  const { name, running, retrying, delayed, parked, findings, tenants, problemKeys: problems = 0 } = pipeline;
  const hasState = pipeline.hasState && pipeline.tables === undefined;
  // "Running events 0" beside a queue's running jobs would only confuse.
  const hasCalls = !isQueue(pipeline) && !hasOnlyOperators(pipeline);
  const eventTabs = Object.entries({ running, retrying, delayed }).filter(
    ([one, count]) => hasCalls || params.tab === one || (one !== 'running' && count > 0),
  );
  const tabs = [
    ...(tenants === undefined ? [] : Object.entries({ tenants: tenants.length })),
    ...(isReader(pipeline) ? eventTabs : []),
    ...(parked > 0 || params.tab === 'parked' ? Object.entries({ parked }) : []),
    ['failed', pipeline.letters.toLocaleString()] as const,
    ...(problems > 0 || params.tab === 'problems' ? Object.entries({ problems }) : []),
    ...(hasState ? Object.entries({ state: pipeline.keys }) : []),
  ];
  // Chosen once: the list must not change under the reader when the health does.
  const [initial] = useState(findings[0]?.tab ?? (hasState && !isQueue(pipeline) ? 'state' : null));
  const wanted = params.tab ?? initial;
  const [tab = 'failed'] = tabs.find(([one]) => one === wanted) ?? tabs[0] ?? [];
  return (
    <>
      <ul class="tabs" aria-label="Lists">
        {tabs.map(([one, count]) => (
          <li key={one}>
            <a
              href={linkTo('pipelines', { name, tab: one, table: params.table })}
              aria-current={one === tab ? 'true' : undefined}
            >
              {TAB_NAMES[one] ?? capitalized(one)}
              {pipeline.tasks && EVENT_TABS.includes(one) && ' events'} <span>{count.toLocaleString()}</span>
            </a>
          </li>
        ))}
      </ul>
      {(tab === 'running' || tab === 'retrying' || tab === 'delayed') && (
        <Unfinished key={tab} pipeline={pipeline} kind={tab} />
      )}
      {tab === 'tenants' && <Tenants tenants={tenants ?? []} />}
      {tab === 'parked' && <Parked pipeline={name} />}
      {tab === 'failed' && <Letters pipeline={name} />}
      {tab === 'problems' && <ProblemKeys pipeline={name} />}
      {tab === 'state' && <Keys pipeline={pipeline} />}
    </>
  );
}
