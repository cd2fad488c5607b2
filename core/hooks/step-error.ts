/** The error of a stream's step. Its dead letter has the message, and the hook `attempted` gets the step and the cause. */

import { messageOf } from '../kit/errors.ts';

export class DefinitionStepError extends Error {
  readonly step: string;

  constructor(step: string, cause: unknown) {
    super(`step ${step}: ${messageOf(cause)}`, { cause });
    this.step = step;
  }
}
