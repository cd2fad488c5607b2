/**
 * Asks a running process through its local socket. Each failure is one message on stderr, and an exit code for scripts.
 */

import type { EraseResult } from '../../../core/events/erase/erase-plan.ts';
import type { StatePage } from '../../../core/events/state/state-pages.ts';
import type { TimelineEntry } from '../../../core/events/timeline/entry.ts';
import { messageOf } from '../../../core/kit/errors.ts';
import {
  AdminClient,
  AmbiguousProcessError,
  NotRunningError,
  RefusedError,
  type RequestParameters,
} from '../../ensemble/admin/admin-client.ts';
import type { ProcessName } from '../../ensemble/admin/admin-protocol.ts';
import type { FinishedMove } from '../../events/move/move-by-address.ts';
import type { MoveProgress } from '../../events/move/move-topic.ts';
import type { KeyState, TimerOfKey } from '../../events/pipeline/state/key-states.ts';
import type { ParkedEvent, PipelineStatus } from '../../events/pipeline/status/pipeline-status.ts';
import type { CopyReport } from '../../events/registry/copy-registry.ts';
import type { LossReport } from '../../events/topics/admin/losses.ts';
import type { GroupSummary } from '../../events/topics/admin/summaries.ts';
import type { TailedEvent, TailProblem } from '../../events/topics/consume/topic-tail.ts';
import type { Comparison } from '../catalog/comparison.ts';
import type { Forgotten } from '../catalog/pipeline-catalog.ts';
import type { EntryHead } from '../live-config/config-entry.ts';
import type { AppliedConfig, ConfigPlan } from '../live-config/live-config.ts';
import type { AllMoved, AllProgress } from '../move/move-commands.ts';
import type { Outcome } from '../remote/messages.ts';
import type { BackupPiece } from '../requests/backup-requests.ts';
import type { LagReport, TopicReport } from '../requests/event-requests.ts';
import type { LiveEvent } from '../requests/live-events.ts';
import type { LettersPiece, LettersReport } from '../requests/pipeline-requests.ts';
import type { RuntimeStatus } from '../runtime.ts';
import { ExitCode } from './exit-code.ts';

/** The flags of most commands that ask a running process. */
export interface AskFlags {
  /** The process to ask: by `--client-port`, by `--pid`, or the configured one. */
  readonly clientPort: ProcessName;
  readonly json: boolean;
}

/** Invalid arguments or input: exit code 2. */
export class UsageError extends Error {}

/**
 * The answers by request. No check is needed: both ends usually have the same version, and a process of another version refuses
 * unknown requests by name.
 */
interface AdminResponses {
  status: RuntimeStatus;
  kill: number;
  freeze: null;
  'events.topics': readonly TopicReport[];
  'events.schemas': readonly Readonly<Record<string, unknown>>[];
  'events.produce': null;
  'events.groups': readonly GroupSummary[];
  'events.grow': { readonly topic: string; readonly partitions: number };
  'events.seek': GroupSummary;
  'events.abortMove': readonly string[];
  'events.lag': readonly LagReport[];
  'events.losses': LossReport;
  'events.acceptLosses': LossReport;
  'pipelines.pause': PipelineStatus;
  'pipelines.resume': PipelineStatus;
  'pipelines.drain': PipelineStatus & { readonly inTime: boolean };
  'pipelines.cancel': { readonly cancelled: number };
  'pipelines.release': { readonly released: number };
  'letters.redrive': Omit<LettersReport, 'type' | 'since' | 'keptMax'>;
  'pipelines.forget': readonly Forgotten[];
  erase: EraseResult;
  'runtime.states': Outcome<StatePage>;
  /** Not a list while the process starts or stops. */
  'runtime.setStates': readonly Outcome[] | Outcome;
  'config.compare': Comparison;
  'config.plan': ConfigPlan;
  'config.apply': AppliedConfig;
  'config.history': readonly EntryHead[];
}

interface StreamedAnswers {
  'backup.hold': BackupPiece;
  'events.tail': TailedEvent | LiveEvent | TailProblem;
  'events.move': MoveProgress | FinishedMove;
  'events.moveAll': AllProgress | AllMoved;
  'events.moveSchemas': CopyReport;
  'pipelines.parked': ParkedEvent;
  'pipelines.state': KeyState;
  'pipelines.timers': TimerOfKey;
  'keys.timeline': TimelineEntry;
  'letters.list': LettersPiece;
}

/** Connects to a process, and closes the connection after `work`. @returns the exit code */
export async function asking(clientPort: ProcessName, work: (client: AdminClient) => Promise<number>): Promise<number> {
  let client: AdminClient | null = null;
  try {
    client = await AdminClient.connect(clientPort);
    return await work(client);
  } catch (error) {
    console.error(`threadkeeper: ${messageOf(error)}`);
    return exitCodeOf(error);
  } finally {
    client?.close();
  }
}

export function exitCodeOf(error: unknown): number {
  if (error instanceof NotRunningError) return ExitCode.cannotConnect;
  if (error instanceof RefusedError && error.code === 'CONFIG') return ExitCode.usage;
  if (error instanceof RefusedError && error.code === 'PLUGIN') return ExitCode.pluginFailed;
  return error instanceof UsageError || error instanceof AmbiguousProcessError ? ExitCode.usage : ExitCode.failure;
}

/** @throws as `AdminClient.ask` */
export async function ask<Name extends keyof AdminResponses>(
  client: AdminClient,
  name: Name,
  params: RequestParameters = {},
): Promise<AdminResponses[Name]> {
  return (await client.ask(name, params)) as AdminResponses[Name];
}

/** @throws as `AdminClient.stream` */
export function askStream<Name extends keyof StreamedAnswers>(
  client: AdminClient,
  name: Name,
  params: RequestParameters,
): AsyncIterable<StreamedAnswers[Name]> {
  return client.stream(name, params) as AsyncIterable<StreamedAnswers[Name]>;
}

/** Prints the answer to one request, with --json as JSON. @returns the exit code */
export async function printAnswer<Name extends keyof AdminResponses>(
  { clientPort, json }: AskFlags,
  request: { readonly name: Name; readonly params?: RequestParameters },
  format: (answer: AdminResponses[Name]) => string,
): Promise<number> {
  return await asking(clientPort, async (client) => {
    const answer = await ask(client, request.name, request.params);
    console.log(json ? JSON.stringify(answer, null, 2) : format(answer));
    return ExitCode.ok;
  });
}
