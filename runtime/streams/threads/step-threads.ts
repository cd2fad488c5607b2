/** Sets up a stream with `threads`. Only this file is imported from outside, and only for such a stream. See README.md. */

import { idleThreads, threadsWithOtherOption, threadsWithoutLog } from '../../../core/events/notices/idle-threads.ts';
import { completing, type Remark } from '../../../core/events/notices/remarks.ts';
import { loggedNames } from '../../../core/events/operators/state-log.ts';
import type { InnerSteps } from '../../../core/events/operators/step-counts.ts';
import type { TimedOperator } from '../../../core/events/operators/timed-operator.ts';
import { inputsOf } from '../../../core/events/plan/config-shape.ts';
import { isMergedStream } from '../../../core/events/plan/outline.ts';
import type { Operator, OperatorOutput } from '../../../core/hooks/operator.ts';
import type { HookTable } from '../../../core/hooks/plugin-hooks.ts';
import type { StepContext } from '../../../core/hooks/steps.ts';
import { invariant } from '../../../core/kit/assert.ts';
import { messageOf } from '../../../core/kit/errors.ts';
import type { NoticeBoard } from '../../events/shared/notice-board.ts';
import { namedLog, writerOf } from '../../events/shared/pipeline-log.ts';
import { reportingWait } from '../../kit/plugin-phases.ts';
import {
  type CheckedPipeline,
  type CheckedStep,
  listedOperatorsOf,
  stepThreadsOf,
} from '../../pipelines/base/config/check-pipelines.ts';
import { placeOfOperators } from '../../pipelines/base/config/compiled-operators.ts';
import { RELEASE } from '../../pipelines/base/handler/release.ts';
import { threadSourceOf } from '../../pipelines/base/plugins/handler-file.ts';
import type { PluginSource } from '../../pipelines/base/plugins/plugin-code.ts';
import type { Topics } from '../../pipelines/base/topics/topics.ts';
import type { Intake } from '../../pipelines/event-path/intake/intake.ts';
import type { CurrentCorrections } from '../inputs/corrections.ts';
import { logsChanges, partitionsHere } from '../operators/make-operator-runner.ts';
import type { SiteParts, StepThreads } from '../operators/runner-parts.ts';
import { LocalSite, type StepSite } from '../operators/step-site.ts';
import type { TableHost } from '../tables/table-host.ts';
import { Pool } from './pool.ts';
import type { AppCalls, AppFacts, StepsOrigin } from './protocol.ts';
import { RemoteCalls } from './remote-calls.ts';
import { RemoteCopy, RemoteState, RemoteTable } from './remote-tables.ts';
import { receiveEvents } from './sent-events.ts';
import { Sessions } from './sessions.ts';
import { ThreadSite } from './thread-site.ts';

const STEP_TIMEOUT_MS = 30_000;

interface Definition {
  readonly checked: CheckedPipeline;
  readonly intake: Intake;
  readonly context: StepContext;
  readonly corrections: CurrentCorrections | null;
}

interface Services {
  readonly topics: Topics;
  readonly notices: NoticeBoard;
  readonly hooks: HookTable;
}

/** @throws PluginError if no thread may import its file */
export function threadsFor(definition: Definition, services: Services): StepThreads {
  const { checked, intake } = definition;
  const { name: pipeline, topic } = checked.config;
  if (
    checked.operators.every(({ recipe }) => recipe.stateless) ||
    logsChanges(checked, intake.subscription, services.topics)
  )
    return new StreamThreads(definition, services);
  return onAppThread({ ...threadsWithoutLog(topic), pipeline }, services);
}

/** @param why  its notice */
function onAppThread(why: Remark, { notices }: Services): StepThreads {
  return {
    siteOf(parts) {
      notices.until(parts.closing.signal)({ list: () => [why] })();
      return new LocalSite(parts);
    },
  };
}

class StreamThreads implements StepThreads {
  readonly host = hostOn(
    () => loggedNames(this.#definition.checked.operators),
    () => this.#sessions,
  );
  readonly #definition: Definition;
  readonly #services: Services;
  readonly #step: CheckedStep<Operator>;
  readonly #operators: StepsOrigin['operators'];
  #calls: RemoteCalls | undefined;
  #opened: Sessions | null = null;

  constructor(definition: Definition, services: Services) {
    const { operators } = definition.checked;
    this.#definition = definition;
    this.#services = services;
    this.#step = operators[0] as CheckedStep<Operator>;
    this.#operators = listedOperatorsOf(definition.checked).map(({ name, plugin, recipe, source, givenOptions }) => ({
      source: threadSourceOf(source as PluginSource),
      plugin,
      name: recipe.storedName === undefined ? name : plugin,
      options: givenOptions,
    }));
  }

  get #sessions(): Sessions {
    invariant(this.#opened !== null, 'E660: a stream has its site before its first partition');
    return this.#opened;
  }

  standIn(operator: Operator): Operator {
    if (operator.calls === undefined) return readingSummaries(operator);
    this.#calls = new RemoteCalls(operator.calls.steps, this.#services.hooks.attemptContexts(), () => this.#sessions);
    return { ...readingSummaries(operator), calls: this.#calls };
  }

  siteOf(parts: SiteParts): StepSite {
    const { checked, intake } = this.#definition;
    const { name: pipeline, stepTimeoutMs = STEP_TIMEOUT_MS } = checked.config;
    const threads = stepThreadsOf(checked);
    this.#opened = new Sessions({
      pool: Pool.for(
        this.#services.topics,
        this.#operators.map(({ source }) => source),
      ),
      threads,
      partitions: intake.topic.propagator.partitionCount() ?? 1,
      subscription: intake.subscription,
      origin: this.#originOf(parts),
      calls: this.#appCalls(parts),
      timeoutMs: stepTimeoutMs,
      log: parts.seams.log,
      onLost: (partitions, { running, isPlanned }) => {
        if (running === null && !isPlanned) this.#calls?.suspectLost();
        parts.calls?.onLost(partitions);
      },
    });
    this.#passCorrections(parts.closing.signal);
    const follow = completing(this.#services.notices.until(parts.closing.signal), (remark) => ({
      ...remark,
      pipeline,
    }));
    follow({ list: () => this.#idleThreads(threads), measure() {} });
    const onRemarks = follow({ list: () => this.#remarksOfSteps() });
    return new ThreadSite(parts, { sessions: this.#opened, facts: () => this.#facts(), onRemarks });
  }

  async fallback(): Promise<StepThreads | null> {
    const report = (seconds: number): void =>
      this.#definition.context.log.warn(`still waiting for its module on its threads after ${seconds} s`);
    const difference = await reportingWait(this.#sessions.findOtherOption(), report);
    const { name: pipeline } = this.#definition.checked.config;
    return difference === null
      ? null
      : onAppThread({ ...threadsWithOtherOption(difference), pipeline }, this.#services);
  }

  #passCorrections(closing: AbortSignal): void {
    const { corrections } = this.#definition;
    if (corrections === null) return;
    const pass = (): void => {
      for (const { link } of this.#sessions.live) link.tell('correct', corrections.stored);
    };
    corrections.listeners.add(pass);
    closing.addEventListener('abort', () => corrections.listeners.delete(pass), { once: true });
  }

  #originOf({ round, changesMax }: SiteParts): StepsOrigin {
    const { checked, intake, context, corrections } = this.#definition;
    const { name, storedName, topic, to, handling } = checked.config;
    return {
      release: RELEASE,
      operators: this.#operators,
      place: placeOfOperators(checked.config),
      countsLate: context.countsLate === true,
      stepLines: this.#step.recipe.stepLines ?? [],
      stepOptions: this.#step.recipe.stepOptions ?? {},
      config: { name, storedName, topic, to, handling },
      round,
      statelessRuns: context.statelessRuns ?? 0,
      // A thread may begin after an erase.
      get corrections() {
        return corrections?.stored ?? null;
      },
      directory: context.directory,
      storeDirectory: intake.store.place.directory,
      changesMax,
      idPrefix: this.#services.topics.newId(),
      contextModules: this.#calls?.remoteContexts.map(({ module }) => module) ?? [],
    };
  }

  #facts(): AppFacts {
    const { checked, intake, context } = this.#definition;
    const { mirror, topic } = intake.store;
    return {
      mixedBy: context.mixedBy?.() ?? null,
      writtenInputs: inputsOf(checked.config).filter((input) => context.isWritten?.(input)),
      inputsKeepMs: context.inputsKeepMs?.() ?? Infinity,
      checksRoom: !mirror.isOnDisk,
      recordsMax: topic.batchMax,
    };
  }

  #appCalls({ seams, refused, newRoomCheck }: SiteParts): AppCalls {
    return {
      log: (operator, line) =>
        writerOf(operator === null ? seams.log : namedLog(seams.log, `operator ${operator}`))(line),
      faultOf: async (outputs) => (await refused?.faultOf(receiveEvents<OperatorOutput>(outputs))) ?? null,
      checkRoom(records) {
        const check = newRoomCheck();
        return records.map(([key, text]) => thrownBy(() => check?.(key, text)));
      },
      call: (call) => (this.#calls as RemoteCalls).call(call),
    };
  }

  #idleThreads(threads: number): readonly Remark[] {
    const { config } = this.#definition.checked;
    const { topic, subscription } = this.#definition.intake;
    const partitions = topic.propagator.partitionCount();
    const assigned = partitionsHere(subscription, topic);
    const why = inputsOf(config).length > 1 ? 'from several inputs' : 'after a new key';
    return idleThreads({
      threads,
      topic: topic.name,
      partitions,
      assigned,
      meets: isMergedStream(config) ? why : null,
    });
  }

  /** Each thread has the same steps, and they notice the same things. */
  #remarksOfSteps(): Iterable<Remark> {
    const all = this.#sessions.live.flatMap(({ news }) => news?.remarks ?? []);
    return new Map(all.map((remark) => [`${remark.code} ${remark.subject}`, remark])).values();
  }
}

function hostOn(names: () => readonly string[], sessions: () => Sessions): TableHost {
  const copyOf = (partition: number) =>
    new RemoteCopy(new RemoteState(partition, names(), sessions().of(partition)), () => sessions().onClosed(partition));
  return {
    open: (plan, place) => copyOf(plan.partition).open(plan, place),
    empty: (partition) => copyOf(partition).openEmpty(),
    get largeState() {
      return sessions().live.find(({ news }) => news?.largeState)?.news?.largeState ?? null;
    },
    onClosing: () => sessions().onClosing(),
  };
}

/** The hold and `status` ask the stream about its tables. For those on a thread, their summaries have the answers. */
function readingSummaries(operator: Operator): Operator {
  const { timed, steps } = operator;
  if (timed === undefined) return operator;
  const isRemote = (table: unknown) => table instanceof RemoteTable;
  const outlook: TimedOperator['outlook'] = (table) => (isRemote(table) ? table.summary.outlook : timed.outlook(table));
  // A summary does not say when an entry expires, so the ticks go on.
  const expiryMs = timed.expiryMs && (() => -Infinity);
  const sizeOf: InnerSteps['sizeOf'] = (at, table) =>
    (isRemote(table) ? table.summary.parts[at] : steps?.sizeOf(at, table)) ?? { entries: 0, bytes: 0 };
  return {
    ...operator,
    timed: { ...timed, outlook, ...(expiryMs && { expiryMs }) },
    ...(steps && { steps: { ...steps, sizeOf } }),
  };
}

function thrownBy(check: () => void): string | null {
  try {
    check();
    return null;
  } catch (error) {
    return messageOf(error);
  }
}
