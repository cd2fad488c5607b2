/** What locks, elections and groups stand on: the client's recipes (session-recipes.ts), or their model in a test topology. */

import type { BehaviorSubject } from 'rxjs';
import type { ObservableClient } from '../../../client/observable-client.ts';
import type { ClientOptions } from '../../../client/options.ts';
import type { GroupMembers } from '../../../client/recipes/group-member.ts';
import type { Hold } from '../../../client/recipes/hold.ts';

/** The contenders of a lock or an election. `name` begins their znodes' names, as in Curator. */
export interface Line {
  readonly path: string;
  readonly name: 'lock-' | 'latch-';
}

export type Turn = Pick<Hold, 'token' | 'signal' | 'isHeld' | 'release'>;

export interface Group {
  readonly path: string;
  /** The caller as a member, or null if it only watches. */
  readonly own: { readonly id: string; readonly data$: BehaviorSubject<string> } | null;
  readonly onMembers: (members: GroupMembers) => void;
}

/** A call rejects with its signal's reason, and with SESSION_EXPIRED if its session is lost. The next call gets a new session. */
export interface Recipes {
  waitForTurn(line: Line, signal: AbortSignal): Promise<Turn>;
  /** Resolves with null if others are in the line. */
  tryTurn(line: Line, signal: AbortSignal): Promise<Turn | null>;
  /** Runs until it rejects. */
  followGroup(group: Group, signal: AbortSignal): Promise<void>;
  /** A client with its own session. */
  client(options: ClientOptions): Promise<ObservableClient>;
  /** Ends all sessions. */
  close(): Promise<void>;
}
