/** A workflow's step, as the page gets it. */

export interface Progress {
  readonly status: string;
  readonly attempts?: number;
  readonly error?: unknown;
  readonly stack?: string;
  readonly dueAtMs?: number;
  readonly endedAtMs?: number;
}

export interface Step extends Progress {
  readonly kind?: string;
  readonly name: string;
  readonly nth?: number;
  readonly startedAtMs: number;
  readonly match?: object;
  readonly result?: unknown;
  readonly code?: unknown;
  readonly cause?: unknown;
  readonly undo?: Progress;
  readonly isReset?: true;
  readonly isHeld?: true;
  readonly hasLost?: true;
  readonly child?: { readonly topic: string; readonly key?: string };
}
