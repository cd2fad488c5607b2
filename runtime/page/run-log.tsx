/** The lines that a run has written, as far as they are still among the latest lines of this process. */

import type { JSX } from 'preact';
import type { KeyPart } from '#runtime/app/api/requests/key-requests.js';
import { When } from './widgets.js';

const CLASSES = { info: '', warn: 'warning', error: 'problem' } as const;

export function RunLog({ part: { pipeline, lines } }: { readonly part: KeyPart }): JSX.Element | null {
  if (lines.length === 0) return null;
  return (
    <div class="block">
      <h4>Latest log lines</h4>
      <ul class="list" aria-label={`Log lines in ${pipeline}`}>
        {lines.map(({ timeMs, level, text, attempt }, at) => (
          <li key={at}>
            <p>
              <span class={CLASSES[level]}>{text}</span>{' '}
              <small>
                attempt {attempt}, <When ms={timeMs} />
              </small>
            </p>
          </li>
        ))}
      </ul>
    </div>
  );
}
