/** Files that the first test which needs them makes for all others, since each of them would cost a server's start. */

import { linkSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { propertiesOf } from '../../core/kit/properties.ts';

const LOOK_AGAIN_MS = 50;

/** Of several processes that need the same at once, one makes it, and the others wait. */
export async function makeOnce(path: string, isMade: () => boolean, make: () => void | Promise<void>): Promise<void> {
  const claim = `${path}.maker`;
  while (!isMade()) {
    if (isClaimed(claim)) await delay(LOOK_AGAIN_MS);
    else {
      try {
        if (!isMade()) await make();
      } finally {
        rmSync(claim, { force: true });
      }
      return;
    }
  }
}

/** @returns whether another process has it; otherwise this one has it now */
function isClaimed(claim: string): boolean {
  const draft = `${claim}-${process.pid}`;
  writeFileSync(draft, String(process.pid));
  try {
    // Unlike writing to the claim itself, this never shows it without its content.
    linkSync(draft, claim);
    return false;
  } catch {
    removeIfAbandoned(claim);
    return true;
  } finally {
    rmSync(draft);
  }
}

function removeIfAbandoned(claim: string): void {
  try {
    process.kill(Number(readFileSync(claim, 'utf8')), 0);
  } catch (error) {
    // Without a claim there is nothing to remove: the next one may be there by now.
    if (propertiesOf(error).code === 'ESRCH') rmSync(claim, { force: true });
  }
}
