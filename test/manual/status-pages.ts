/** docs/appendix/findings.md and notices.md, from the tables of their kinds. */

import { FINDING_KINDS, type FindingKind } from '../../core/kit/findings/kinds.ts';
import { NOTICE_KINDS } from '../../core/kit/findings/notice.ts';

export function findingsPage(): string {
  const rows = Object.entries<FindingKind>(FINDING_KINDS).map(
    ([code, { level, means, advice, failsReadiness }]) =>
      `| \`${code}\` | ${level}${failsReadiness ? ', fails `/readyz`' : ''} | ${means} | ${advice} |`,
  );
  return `# Findings

What each [finding](monitoring.md#findings) means, and what to do about it. The most urgent ones come first.

| code | level | what it means | what to do |
|---|---|---|---|
${rows.join('\n')}
`;
}

export function noticesPage(): string {
  const rows = Object.entries(NOTICE_KINDS).map(
    ([code, { appears, ends, advice, isLogged }]) => `| \`${code}\` | ${appears} | ${ends} | ${advice} | ${isLogged} |`,
  );
  return `# Notices

A [notice](monitoring.md#notices) points out something that could explain a missing or wrong result, but that you may also have intended.

A notice that is logged *once* appears in the log again only after a restart or a reload. One that is *never* logged belongs to an operation that logs its own lines.

| code | appears when | ends when | what to do | logged |
|---|---|---|---|---|
${rows.join('\n')}
`;
}
