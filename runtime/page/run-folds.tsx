/** Which steps a run's screen shows: first the open ones, then the latest that have ended. The rest is folded until you ask for it. */

import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { Step } from './run-step.js';
import { countText } from './widgets.js';

/** How many steps of each kind are shown at first. */
const SHOWN = { open: 10, ended: 5, failed: 5 } as const;

type Fold = 'open' | 'earlier' | 'lost';

const NAMES: Readonly<Record<Fold, (count: number) => string>> = {
  open: (count) => countText(count, 'more open step'),
  earlier: (count) => countText(count, 'earlier step'),
  lost: (count) => (count === 1 ? '1 lost branch' : `${count.toLocaleString()} lost branches`),
};

export interface FoldedSteps {
  /** Held ones first. */
  readonly open: readonly Step[];
  /** The newest first. */
  readonly ended: readonly Step[];
  readonly buttons: readonly JSX.Element[];
}

export function useFolds(steps: readonly Step[], { hasEnded }: { readonly hasEnded: boolean }): FoldedSteps {
  const [unfolded, setUnfolded] = useState({ open: false, earlier: false, lost: false });
  const isOpen = ({ status, undo }: Step): boolean =>
    !hasEnded && (undo === undefined ? status === 'pending' : undo.status !== 'done');
  const open = steps.filter(isOpen).sort((a, b) => Number(b.isHeld === true) - Number(a.isHeld === true));
  const ended = steps.filter((step) => !isOpen(step)).reverse();
  const failed = ended.filter(hasFailed).slice(0, SHOWN.failed);
  const earlier = ended.filter((step) => !isLost(step)).slice(SHOWN.ended);
  const folds: readonly (readonly [Fold, readonly Step[]])[] = [
    ['open', open.slice(SHOWN.open)],
    ['earlier', earlier.filter((step) => !failed.includes(step))],
    ['lost', ended.filter(isLost)],
  ];
  const hidden = new Set(folds.flatMap(([fold, inside]) => (unfolded[fold] ? [] : inside)));
  const buttonOf = ([fold, inside]: (typeof folds)[number]) => (
    <button
      key={fold}
      type="button"
      class="small"
      aria-expanded={unfolded[fold]}
      onClick={() => setUnfolded({ ...unfolded, [fold]: !unfolded[fold] })}
    >
      {unfolded[fold] ? 'Hide' : 'Show'} {NAMES[fold](inside.length)}
    </button>
  );
  return {
    open: open.filter((step) => !hidden.has(step)),
    ended: ended.filter((step) => !hidden.has(step)),
    buttons: folds.filter(([, inside]) => inside.length > 0).map(buttonOf),
  };
}

/** A loser that had to be undone has had an effect, so it stays among the other steps. */
function isLost({ status, hasLost, undo }: Step): boolean {
  return hasLost === true && status === 'abandoned' && undo === undefined;
}

function hasFailed({ status, undo }: Step): boolean {
  return status === 'failed' || undo?.status === 'failed';
}
