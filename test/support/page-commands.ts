/**
 * The shell commands of a page of the manual, section by section, as its reader types them, on free ports. `start` runs in
 * the background until the next one, or until the text says to stop it.
 */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { moduleUrl } from '../../runtime/kit/own-files.ts';
import { findFreePortRun } from './free-ports.ts';
import { makePageProject, type Page } from './page-files.ts';

const MAIN = fileURLToPath(moduleUrl('../../runtime/app/cli/main.ts', import.meta.url));
/** First port of each row that the pages name, and how many may follow. */
const PORTS = [2181, 2281, 8080];
const ROW = 3;
const STOP = /\b[Ss]top (?:it|the ensemble)\b/;

const PRELUDE = `
stop() { if [ -n "$server" ]; then kill "$server"; wait "$server" || true; fi; server=; }
start() {
  stop
  # Emptied here: on a busy machine, the job would do it only after grep has found the last server's line.
  : >server.log
  threadkeeper start "$@" >>server.log 2>&1 &
  server=$!
  until grep -q '^ready ' server.log; do kill -0 "$server" || { cat server.log; exit 1; }; sleep 0.1; done
}
trap stop EXIT
`;

/**
 * @param env  settings for all commands
 * @returns what the commands print; rejects where one fails
 */
export async function runSection(
  page: Page,
  section: string,
  env: Readonly<Record<string, string>> = {},
): Promise<string> {
  const project = makePageProject(page);
  const bin = join(project.path, 'node_modules/.bin');
  mkdirSync(bin);
  writeFileSync(join(bin, 'threadkeeper'), `#!/bin/sh\nexec node '${MAIN}' "$@"\n`, { mode: 0o755 });
  const free = await findFreePortRun(PORTS.length * ROW);
  const onFreePorts = (text: string): string =>
    PORTS.reduce((before, port, index) => before.replaceAll(String(port), String(free + index * ROW)), text);
  for (const name of page.files.keys()) {
    const path = join(project.path, name);
    writeFileSync(path, onFreePorts(readFileSync(path, 'utf8')));
  }
  const shell = spawn('bash', ['-e', '-o', 'pipefail', '-c', PRELUDE + onFreePorts(commandsOf(page, section))], {
    cwd: project.path,
    env: {
      ...process.env,
      ...env,
      PATH: `${bin}:${process.env.PATH}`,
      THREADKEEPER_CLIENT_PORT: String(free),
      // Packages are looked up, with all that they need, and not unpacked: no command after them uses them.
      npm_config_package_lock_only: 'true',
      npm_config_prefer_offline: 'true',
    },
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  let output = '';
  for (const stream of [shell.stdout, shell.stderr]) {
    stream.setEncoding('utf8').on('data', (text: string) => {
      output += text;
    });
  }
  const [code] = await once(shell, 'close');
  project.remove();
  if (code !== 0) throw new Error(`${section}: exit code ${code}\n${output}`);
  return output;
}

/** The text between two blocks may say to stop what runs. */
function commandsOf({ text }: Page, section: string): string {
  const found = text.split(/^## /m).find((part) => part.startsWith(`${section}\n`)) ?? '';
  const parts = found.split(/^```(\w*)\n([\s\S]*?)^```$/m);
  const lines: string[] = [];
  for (let at = 0; at + 2 < parts.length; at += 3) {
    const [before = '', language, code = ''] = parts.slice(at, at + 3);
    if (STOP.test(before)) lines.push('stop\n');
    if (language === 'sh') lines.push(code.replace(/^npx threadkeeper start/gm, 'start').replace(/\bnpx /g, ''));
  }
  return lines.join('');
}
