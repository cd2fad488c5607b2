/** Lists notices: what may explain a missing number, and may also be meant. They change no verdict, so they have no warning color. */

import type { JSX } from 'preact';
import type { Notice } from '#core/kit/findings/notice.js';
import { Advice } from './health.js';
import { Icon } from './icons.js';
import { linkTo } from './route.js';
import { tableNameOf } from './table-links.js';

const NOTICES_MAX = 8;

/** @param shownIn  the pipeline whose view this is */
export function Notices({ notices, shownIn }: { notices: readonly Notice[]; shownIn?: string }): JSX.Element | null {
  if (notices.length === 0) return null;
  const shown = shownIn === undefined ? notices.slice(0, NOTICES_MAX) : notices;
  return (
    <div class="card summary">
      <ul class="findings" aria-label="Notices">
        {shown.map((notice, index) => (
          <Item
            key={index}
            {...notice}
            hasLink={(notice.topic ?? notice.table) !== undefined || notice.pipeline !== shownIn}
          />
        ))}
      </ul>
      {shown.length < notices.length && <p class="more">and {notices.length - shown.length} more</p>}
    </div>
  );
}

function Item(notice: Notice & { readonly hasLink: boolean }): JSX.Element {
  const { code, pipeline, table, topic, label, detail, advice, progress, hasLink } = notice;
  const href = pipeline === undefined ? linkTo('topics', { topic }) : linkTo('pipelines', { name: pipeline, table });
  return (
    <li class="busy">
      <Icon name="info" />
      <p>
        {hasLink && [
          <a key="subject" href={href}>
            {pipeline === undefined ? `topic ${topic}` : tableNameOf(pipeline, { name: table ?? '' })}
          </a>,
          ' · ',
        ]}
        <b>{label}:</b> {detail} <span class="quiet nowrap">({code})</span>
        <Advice text={advice} />
        {progress !== undefined && <progress aria-label={label} value={progress.done} max={progress.total} />}
      </p>
    </li>
  );
}
