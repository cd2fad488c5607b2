/** Failures of commands, in zkCli's words. */

import { EnsembleError, type OutcomeCode } from '../../../core/kit/errors.ts';
import type { JsonObject } from '../../app/api/requests/json-shapes.ts';
import { pathProblem } from '../../client/requests/path.ts';
import { ExitCode } from '../base/exit-code.ts';

/** Codes for `--json` of failures that do not come from the ensemble. */
type CommandErrorCode = 'FAILED' | 'USAGE' | 'NOT_CONNECTED' | 'CANNOT_CONNECT' | 'COMMAND_NOT_FOUND';

interface CommandErrorOptions {
  /** Default 1. */
  readonly exitCode?: ExitCode;
  /** Default FAILED. */
  readonly code?: CommandErrorCode;
  /** The text for people, if it is more than the message. */
  readonly shown?: string;
}

/** A command failed. */
export class CommandError extends Error {
  readonly exitCode: ExitCode;
  readonly code: CommandErrorCode;
  readonly shown: string;

  constructor(message: string, { exitCode = ExitCode.failure, code = 'FAILED', shown }: CommandErrorOptions = {}) {
    super(message);
    this.name = 'CommandError';
    this.exitCode = exitCode;
    this.code = code;
    this.shown = shown ?? message;
  }
}

/** The command was used wrongly. As with zkCli the exit code is 1, not our usual 2. */
export function usageError(message: string): CommandError {
  return new CommandError(message, { code: 'USAGE' });
}

/** zkCli's texts, which a path follows. All other outcomes have the text of ZooKeeper's exception. */
const TEXTS: Partial<Record<OutcomeCode, string>> = {
  NO_NODE: 'Node does not exist: ',
  NODE_EXISTS: 'Node already exists: ',
  NOT_EMPTY: 'Node not empty: ',
  NO_CHILDREN_FOR_EPHEMERALS: 'Ephemerals cannot have children: ',
  NO_AUTH: 'Insufficient permission : ',
  INVALID_ACL: 'Acl is not valid : ',
  BAD_ARGUMENTS: 'Arguments are not valid : ',
  BAD_VERSION: 'version No is not valid : ',
  QUOTA_EXCEEDED: 'Quota has exceeded : ',
  NOT_READ_ONLY: 'Not a read-only call: ',
};

/** zkCli's texts without a path. */
const WHOLE_TEXTS: Partial<Record<OutcomeCode, string>> = {
  RECONFIG_IN_PROGRESS: 'Another reconfiguration is in progress -- concurrent reconfigs not supported (yet)',
  NEW_CONFIG_NO_QUORUM:
    'No quorum of new config is connected and up-to-date with the leader of last committed config - ' +
    'try invoking reconfiguration after new servers are connected and synced',
};

/** Names of ZooKeeper's exceptions that are not the code in camel case. */
const EXCEPTION_NAMES: Partial<Record<OutcomeCode, string>> = {
  SESSION_EXPIRED: 'Session expired',
  SESSION_MOVED: 'Session moved',
  THROTTLED_OP: 'Op throttled due to high load',
  NO_WATCHER: 'No such watcher',
  EPHEMERAL_ON_LOCAL_SESSION: 'Ephemeral node on local session',
  RECONFIG_DISABLED: 'Reconfig is disabled',
  SESSION_CLOSED_REQUIRE_SASL_AUTH: 'Session closed because client failed to authenticate',
};

export interface Failure {
  readonly message: string;
  /** The text for people: the message, or more. */
  readonly shown: string;
  readonly exitCode: ExitCode;
}

/** @throws any other error: it is a bug */
export function describeFailure(error: unknown): Failure {
  if (error instanceof CommandError) return error;
  if (!(error instanceof EnsembleError)) throw error;
  const message = describeOutcome(error);
  return { message, shown: message, exitCode: ExitCode.failure };
}

function describeOutcome({ code, path, detail, message }: EnsembleError): string {
  // ZooKeeper does not have this outcome, so zkCli has no text for it.
  if (code === 'REPLY_TOO_LARGE') return message;
  if (detail !== null && (code === 'COMPACTED' || code === 'UNIMPLEMENTED')) return detail;
  if (detail !== null && path === null && code === 'BAD_ARGUMENTS') return detail;
  const problem = code === 'BAD_ARGUMENTS' && path !== null ? pathProblem(path) : null;
  if (problem !== null) return problem;
  const whole = WHOLE_TEXTS[code];
  if (whole !== undefined) return whole;
  const text = TEXTS[code];
  if (text !== undefined) return `${text}${path ?? ''}`;
  const name = EXCEPTION_NAMES[code] ?? camelCase(code);
  return `KeeperErrorCode = ${name}${path === null ? '' : ` for ${path}`}`;
}

function camelCase(code: OutcomeCode): string {
  return code
    .split('_')
    .map((word) => word.charAt(0) + word.slice(1).toLowerCase())
    .join('');
}

/** What goes to stderr in place of a result. `code` is stable, `message` is for people. */
export function errorJson(error: unknown, { message, exitCode }: Failure): JsonObject {
  const code = error instanceof EnsembleError || error instanceof CommandError ? error.code : 'FAILED';
  const path = error instanceof EnsembleError ? error.path : null;
  return { error: { code, message, path, exitCode } };
}
