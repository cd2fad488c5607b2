/** The form that publishes one event. */

import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { Action, type Send } from './action.js';
import { parseTyped } from './api.js';
import { Field, TextArea } from './widgets.js';

const EMPTY = { type: '', key: '', id: '', notBefore: '', format: 'JSON', data: '' };
type Draft = typeof EMPTY;

export function Publish({ topic, onDone }: { readonly topic: string; readonly onDone: () => void }): JSX.Element {
  const [draft, setDraft] = useState(EMPTY);
  const bind = (name: keyof Draft) => ({
    value: draft[name],
    onValue: (value: string) => setDraft((before) => ({ ...before, [name]: value })),
  });
  const publish = async (send: Send): Promise<void> => {
    const { duplicates } = await send<{ readonly duplicates: number }>('events.produce', {
      topic,
      events: [eventOf(draft)],
    });
    if (duplicates > 0) throw new Error(`Nothing was published: ${topic} has dropped this ID as a duplicate.`);
    onDone();
  };
  return (
    <>
      <div class="fields">
        <Field label="Type" placeholder="order.created" {...bind('type')} />
        <Field label="Key" placeholder="Optional" {...bind('key')} />
        <Field label="ID" placeholder="Generated" {...bind('id')} />
        <Field label="Delay until" type="datetime-local" {...bind('notBefore')} />
      </div>
      <TextArea label="Data" placeholder='{ "amount": 42 }' {...bind('data')} />
      <div class="form">
        <Field label="Format" list={['JSON', 'Text']} {...bind('format')} />
        <Action kind="main" act={publish}>
          Publish
        </Action>
      </div>
    </>
  );
}

/** @throws Error that tells the user what to correct */
function eventOf({ type, key, id, notBefore, format, data }: Draft): object {
  if (type.trim() === '') throw new Error('An event needs a type.');
  return {
    type: type.trim(),
    ...(key === '' ? {} : { partitionkey: key }),
    ...(id === '' ? {} : { id }),
    ...(notBefore === '' ? {} : { notbefore: new Date(notBefore).toISOString() }),
    ...(data === '' ? {} : format === 'JSON' ? { data: parseData(data) } : { data, datacontenttype: 'text/plain' }),
  };
}

/** @throws Error that tells the user what to correct */
export function parseData(text: string): unknown {
  let data: unknown;
  try {
    data = parseTyped(text);
  } catch (error) {
    throw error instanceof SyntaxError ? new Error(`The data is not valid JSON: ${error.message}`) : error;
  }
  // Such a number is usually an ID, and rounding it would go unnoticed.
  const digits = text.replace(/"(?:[^"\\]|\\.)*"/g, '').match(/(?<![\d.])\d{16,}(?![\d.eE])/g);
  const rounded = digits?.find((one) => BigInt(one) > Number.MAX_SAFE_INTEGER);
  if (rounded !== undefined) throw new Error(`The number ${rounded} would be rounded. Write it as a string.`);
  return data;
}
