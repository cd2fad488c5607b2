/** The runbook in docs/reference/runbook.md, from the table of findings. */

import { FINDING_KINDS, type FindingKind } from '../../core/kit/findings/kinds.ts';

const TABLE = /^\| code \|.*\n(\|.*\n)*/m;

export function withRunbook(page: string): string {
  if (!TABLE.test(page)) throw new Error('the page has no table that begins with "| code |"');
  const rows = Object.entries<FindingKind>(FINDING_KINDS).map(
    ([code, { level, means, advice, failsReadiness }]) =>
      `| \`${code}\` | ${level}${failsReadiness ? ', fails `/readyz`' : ''} | ${means} | ${advice} |\n`,
  );
  return page.replace(
    TABLE,
    () => `| code | level | what it means | what to do |\n|---|---|---|---|\n${rows.join('')}`,
  );
}
