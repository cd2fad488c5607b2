/** The tools that .ci/run fetches only for a test that needs them, because they take long to install. */

import { listProjectFiles, reachableFrom, readSources } from '../support/source-graph.ts';

/** A test needs a tool if it or one of its helpers has such a string. */
const TOOLS = { seaweedfs: /^weed$/, clients: /kafka-clients\//, monitoring: /promtool/ };

export function toolsFor(root: string, names: readonly string[]): string[] {
  const paths = listProjectFiles(root).filter((path) => path.startsWith('test/'));
  const sources = readSources(root, paths);
  const tests = names.map((name) => `test/${name}`);
  const strings = [...reachableFrom(sources, tests)].flatMap((path) => sources.get(path)?.text.strings ?? []);
  return Object.entries(TOOLS)
    .filter(([, sign]) => strings.some((string) => sign.test(string)))
    .map(([tool]) => tool);
}
