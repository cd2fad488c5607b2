import { concatMap } from 'rxjs';
import { ObservableClient, type SessionState } from '../../../../../runtime/client/index.ts';
import { SessionStates } from '../../../../../runtime/client/session/session-states.ts';
import { ScriptedClock, ScriptedServers, settle } from '../../../../support/scripted-servers.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('client/session-states');

t('a listener gets every transition after its registration, and none before', () => {
  const states = new SessionStates();
  states.set('connected');
  const heard: SessionState[] = [];
  const stop = states.onChange((state) => heard.push(state));
  states.set('suspended');
  states.set('reconnected');
  stop();
  states.set('closed');
  assert.equal(heard, ['suspended', 'reconnected']);
  assert.is(states.current, 'closed');
});

t('a transition that a listener causes comes after the one that caused it, for all listeners', () => {
  const states = new SessionStates();
  const first: SessionState[] = [];
  const second: SessionState[] = [];
  states.onChange((state) => {
    first.push(state);
    if (state === 'suspended') states.set('closed');
  });
  states.onChange((state) => second.push(state));
  states.set('suspended');
  assert.equal(first, ['suspended', 'closed']);
  assert.equal(second, ['suspended', 'closed']);
});

t('who comes while a transition is told reads the latest state, and is not told it again', () => {
  const states = new SessionStates();
  const seen: SessionState[] = [];
  states.onChange((state) => {
    if (state === 'connected') states.set('suspended');
  });
  states.onChange((state) => {
    if (state !== 'connected') return;
    seen.push(states.current);
    states.onChange((later) => seen.push(later));
  });
  states.set('connected');
  states.set('reconnected');
  assert.equal(seen, ['suspended', 'reconnected']);
});

t('who goes while a transition is told hears no more of it; the same function registered twice is told twice', () => {
  const states = new SessionStates();
  const heard: SessionState[] = [];
  const listener = (state: SessionState): void => void heard.push(state);
  let stop = (): void => undefined;
  states.onChange(() => stop());
  stop = states.onChange(listener);
  states.onChange(listener);
  states.set('connected');
  assert.equal(heard, ['connected']);
});

function start(options = {}) {
  const servers = new ScriptedServers();
  const clock = new ScriptedClock();
  const client = new ObservableClient('a', { clock, openTransport: servers.openTransport, ...options });
  return { servers, clock, client };
}

t('a slow subscriber sees every state, however many came while it worked', async () => {
  const { servers, clock, client } = start();
  const seen: string[] = [];
  const work = async (state: SessionState): Promise<void> => {
    await settle();
    seen.push(state);
  };
  const all = new Promise<void>((resolve) => {
    client.state$.pipe(concatMap(work)).subscribe({ complete: resolve });
  });
  servers.last.accept();
  for (let round = 0; round < 2; round++) {
    servers.last.close();
    await clock.advance(100);
    servers.last.accept();
  }
  client.detach();
  await all;
  assert.equal(seen, ['connecting', 'connected', 'suspended', 'reconnected', 'suspended', 'reconnected', 'closed']);
});

t('a late subscriber sees the present state first, also when it is the last', () => {
  const { servers, client } = start();
  servers.last.accept();
  const seen: string[] = [];
  const observer = { next: (state: SessionState) => seen.push(state), complete: () => seen.push('end') };
  client.state$.subscribe(observer);
  client.detach();
  client.state$.subscribe(observer);
  assert.equal(seen, ['connected', 'closed', 'end', 'closed', 'end']);
});

t('a connection that ends before the login succeeds suspends nothing', async () => {
  const { servers, clock, client } = start({ sasl: { user: 'anna', password: 'secret' } });
  const seen: string[] = [];
  client.onState((state) => seen.push(state));
  servers.last.accept();
  servers.last.close();
  await clock.advance(100);
  assert.equal(seen, []);
  assert.is(client.state, 'connecting');
  client.detach();
});

t.run();
