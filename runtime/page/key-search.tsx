/** The search box above every view, and the link to a key's screen. */

import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { ask } from './api.js';
import { Icon } from './icons.js';
import { useAnswer, useSettled } from './requests.js';
import { go, linkTo } from './route.js';

const TENANT_KEYS = 50;

export function KeyLink({ name }: { readonly name: unknown }): JSX.Element | null {
  return typeof name !== 'string' || name === '' ? null : (
    <a class="key-link" href={linkTo('key', { key: name })}>
      {name}
    </a>
  );
}

/** For a name that may be a tenant's: its first keys, and the way to all its runs. */
export function KeysOfTenant({ name }: { readonly name: string }): JSX.Element | null {
  const prefix = name.endsWith('/') ? name : `${name}/`;
  const keys = useAnswer<readonly string[]>('keys.search', { prefix, limit: TENANT_KEYS + 1 }).answer ?? [];
  const workflows = useAnswer<readonly string[]>('runs.pipelines').answer ?? [];
  if (keys.length === 0) return null;
  return (
    <section class="card tenant-keys" aria-label={`Keys of ${name}`}>
      <h2>
        {keys.length > TENANT_KEYS ? `The first ${TENANT_KEYS} keys` : 'Keys'} that start with {prefix}
      </h2>
      <p>
        {keys.slice(0, TENANT_KEYS).map((key) => (
          <KeyLink key={key} name={key} />
        ))}
      </p>
      <p>
        {workflows.map((pipeline) => (
          <a key={pipeline} href={linkTo('runs', { pipeline, prefix })}>
            Runs in {pipeline}
          </a>
        ))}
      </p>
    </section>
  );
}

/** Enter opens the key as typed. Keys that begin with it are links below the box. */
export function KeySearch(): JSX.Element {
  const [typed, setTyped] = useState('');
  const [found, setFound] = useState<readonly string[]>([]);
  const prefix = useSettled(typed);
  useEffect(() => {
    const ending = new AbortController();
    // Without suggestions, Enter still works.
    if (prefix !== '') ask<string[]>('keys.search', { prefix }, ending.signal).then(setFound, () => undefined);
    return () => ending.abort();
  }, [prefix]);
  useEffect(() => {
    const clear = (): void => setTyped('');
    addEventListener('hashchange', clear);
    return () => removeEventListener('hashchange', clear);
  }, []);
  const shown = typed === '' ? [] : found.filter((key) => key.startsWith(typed));
  const open = (event: Event): void => {
    event.preventDefault();
    if (typed !== '') go('key', { key: typed });
    setTyped('');
  };
  return (
    <search class="key-search">
      <form onSubmit={open} onKeyDown={moveFocus}>
        <Icon name="search" />
        <input
          type="search"
          aria-label="Look up a customer, order or other ID"
          placeholder="Find a key: a tenant, an order, a run"
          autocomplete="off"
          spellcheck={false}
          value={typed}
          onInput={({ currentTarget }) => setTyped(currentTarget.value)}
        />
        {shown.length > 0 && (
          <ul class="card" aria-label="Matching keys">
            {shown.map((key) => (
              <li key={key}>
                <a href={linkTo('key', { key })} onClick={() => setTyped('')}>
                  <b>{typed}</b>
                  {key.slice(typed.length)}
                </a>
              </li>
            ))}
          </ul>
        )}
      </form>
    </search>
  );
}

function moveFocus(event: KeyboardEvent & { readonly currentTarget: HTMLFormElement }): void {
  const step = Number(event.key === 'ArrowDown') - Number(event.key === 'ArrowUp');
  if (step === 0) return;
  event.preventDefault();
  const stops = [...event.currentTarget.querySelectorAll<HTMLElement>('input, a')];
  stops[stops.findIndex((stop) => stop.matches(':focus')) + step]?.focus();
}
