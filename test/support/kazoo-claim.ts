/** Runs a claim of one of the Python scripts of test/interop in a process of its own: kazoo is Debian's python3-kazoo. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { packageUrl } from '../../runtime/kit/own-files.ts';
import { eventually } from './eventually.ts';
import { assert } from './suite.ts';

export interface KazooClaim {
  readonly script: 'kazoo_client.py' | 'kazoo_recipes.py' | 'kazoo_beside_ours.py';
  /** The function in the script. */
  readonly name: string;
  readonly connectString: string;
}

/** Debian's own: another one on the path would not have Debian's packages. */
const PYTHON = '/usr/bin/python3';
const CLAIM_MS_MAX = 80_000;

export function startKazooClaim({ script, name, connectString }: KazooClaim) {
  const path = fileURLToPath(packageUrl(`test/interop/${script}`));
  // -B: nothing of it is left in the sources' folder.
  const args = ['-B', path, connectString, name];
  const child = spawn(PYTHON, args, { stdio: 'pipe', timeout: CLAIM_MS_MAX });
  let output = '';
  for (const stream of [child.stdout, child.stderr]) {
    stream.setEncoding('utf8').on('data', (text: string) => {
      output += text;
    });
  }
  const ended = once(child, 'close');
  return {
    output: () => output,
    /** Once the claim has said a word, it waits for us. */
    said: (word: string) => eventually(() => output.includes(word) || child.exitCode !== null),
    async finish(): Promise<void> {
      child.stdin.end('\n');
      await ended;
      assert.is(child.exitCode, 0, output);
    },
  };
}
