/** Finds the drawn definitions that are refused because a table would differ from SQL. */

import * as plugin from 'threadkeeper/plugin';
import { definePipeline } from 'threadkeeper/streams';
import { addSteps, type Step } from './steps.ts';

const REFUSALS = /would replace the one before|would hold the early result|would find no row/;
const SETTING = { unitMs: 1, size: 1, isBroken: false, onCall() {} };

export function givesWrongTables(steps: readonly Step[]): boolean {
  try {
    definePipeline('drawn', (from) => addSteps(from, steps, { plugin }, SETTING));
    return false;
  } catch (error) {
    return REFUSALS.test(String(error));
  }
}
