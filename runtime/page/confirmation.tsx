/** The end of a form whose request has a dry run. You can only confirm the request whose consequences you see. */

import type { JSX } from 'preact';
import type { Params } from './api.js';
import { useAnswer, useSettled } from './requests.js';
import { Action, capitalized, Loading, Problem } from './widgets.js';

interface ConfirmationProps<Report> {
  readonly label: string;
  readonly route: string;
  readonly params: Params;
  /** It leaves out the lines that are not strings. */
  readonly linesOf: (preview: Report) => readonly (string | false | undefined)[];
  readonly act: (preview: Report) => Promise<unknown>;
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
      <Action kind="danger" disabled={report === null} act={async () => report && (await act(report))}>
        {label}
      </Action>
    </>
  );
}

export function Warnings({ texts }: { readonly texts: readonly string[] }): JSX.Element {
  return (
    <>
      {texts.map((text) => (
        <p key={text} class="notice warn">
          {capitalized(text)}.
        </p>
      ))}
    </>
  );
}

interface CheckProps {
  readonly label: string;
  readonly isOn: boolean;
  readonly onChange: (isOn: boolean) => void;
}

export function Check({ label, isOn, onChange }: CheckProps): JSX.Element {
  return (
    <label class="check">
      <input type="checkbox" checked={isOn} onChange={({ currentTarget }) => onChange(currentTarget.checked)} />
      {label}
    </label>
  );
}
