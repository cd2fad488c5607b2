/** Makes the responses of an older worker current ones. It is not in runtime/compat, because the browser loads only this folder. */

import type { Dashboard, PipelineCard } from '#runtime/app/api/page-server/dashboard.js';
import type { KeyPart, KeyReport } from '#runtime/app/api/requests/key-requests.js';
import type { ListedRun } from '#runtime/app/api/requests/listed-runs.js';
import type { ShownLetter } from '#runtime/app/api/requests/pipeline-requests.js';

/** By the name of the request. */
export const TO_CURRENT: Readonly<Record<string, (sent: never) => unknown>> = {
  dashboard: (sent: Dashboard) => ({ ...withAdvice(sent), pipelines: sent.pipelines.map(withAdvice) }),
  'keys.show': (sent: KeyReport) => ({ ...sent, parts: sent.parts.map(currentPart) }),
};

function currentPart({ lines = [], held = { rows: [], notes: [] }, letters, ...sent }: KeyPart): KeyPart {
  return { ...sent, lines, held, letters: letters.map(withDetail) };
}

export function withDetail(sent: ShownLetter): ShownLetter {
  return { ...sent, detail: sent.detail ?? sent.cause.message };
}

/** Its findings have no code, and may have no advice. */
function withAdvice({ findings = [], ...sent }: { readonly findings?: readonly object[] }) {
  const absent = { code: 'no code', advice: 'Upgrade its worker to get advice.' };
  return { ...sent, findings: findings.map((finding) => ({ ...absent, ...finding })) };
}

/** A worker of an older release sends only the names. */
export function undoCountsOf({ undos, undoCounts }: Pick<ListedRun, 'undos' | 'undoCounts'>) {
  return undoCounts ?? { certain: undos.length, byName: undos.map(() => 1), possible: 0, unreadSteps: 0 };
}

/** A worker of 0.1.0 refuses the parameter `inCauses`. Its cards have no `progress`. */
export function searchesCauses(card: PipelineCard | undefined): boolean {
  return card?.progress !== undefined;
}
