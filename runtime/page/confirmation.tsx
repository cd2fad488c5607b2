/** The end of a form whose request has a dry run. You can only confirm the request whose consequences you see. */

import type { JSX } from 'preact';
import { Action, type Send, Warnings } from './action.js';
import type { Params } from './api.js';
import { useAnswer, useSettled } from './requests.js';
import { Loading, Problem } from './widgets.js';

interface ConfirmationProps<Report> {
  readonly label: string;
  readonly route: string;
  readonly params: Params;
  /** It leaves out the lines that are not strings. */
  readonly linesOf: (preview: Report) => readonly (string | false | undefined)[];
  readonly act: (send: Send, preview: Report) => Promise<unknown>;
}

export function Confirmation<Report extends { readonly warnings: readonly string[] }>(
  props: ConfirmationProps<Report>,
): JSX.Element {
  const { label, route, params, linesOf, act } = props;
  const request = JSON.stringify(params);
  const previewed = useSettled(request);
  const preview = useAnswer<Report>(route, { ...JSON.parse(previewed), dryRun: true });
  const isCurrent = previewed === request && !preview.isLoading;
  const report = isCurrent ? preview.answer : null;
  return (
    <>
      <div class="consequence">
        {isCurrent ? <Problem text={preview.problem} /> : <Loading />}
        {report !== null && (
          <>
            <ul aria-label="Consequences">{linesOf(report).map((line) => line && <li key={line}>{line}</li>)}</ul>
            <Warnings texts={report.warnings} />
          </>
        )}
      </div>
      <Action kind="danger" disabled={report === null} act={async (send) => report && (await act(send, report))}>
        {label}
      </Action>
    </>
  );
}
