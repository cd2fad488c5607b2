/**
 * The claims about commits since a zxid (`watch$` and its kin with `since`), which hold on every server: what is told leads
 * to the state that is, and where something may have been skipped, that is said. Where the server tells commits, none is.
 */

import type { ObservableClient, ZnodeChange, ZnodeCommit } from '../../../runtime/client/index.ts';
import { eventually } from '../eventually.ts';
import { assert } from '../suite.ts';
import { type AddTest, type SuiteContext, text } from './place.ts';

function nameOf({ type, path, data, version }: ZnodeChange, root: string): string {
  const content = type === 'deleted' || version === null ? '' : ` ${text(data)} v${version}`;
  return `${type} ${path.slice(root.length)}${content}`;
}

/** What is there after all changes, by path. */
function afterAll(commits: readonly ZnodeCommit[]): Map<string, string> {
  const znodes = new Map<string, string>();
  for (const { changes } of commits) {
    for (const { type, path, data } of changes) {
      if (type === 'deleted') znodes.delete(path);
      else znodes.set(path, text(data));
    }
  }
  return znodes;
}

/** Five znodes that come, change and go, ten commits of each, with two connections lost in between. */
async function disturb(writer: ObservableClient, { root, proxy }: SuiteContext): Promise<void> {
  for (let round = 0; round < 10; round++) {
    for (const name of ['a', 'b', 'c', 'd', 'e']) {
      const path = `${root}/${name}`;
      if (round % 4 === 0) await writer.create(path, `${name}${round}`);
      else if (round % 4 === 3) await writer.delete(path);
      else await writer.setData(path, `${name}${round}`);
    }
    if (round === 3 || round === 6) proxy.cut();
  }
}

async function presentZnodes(client: ObservableClient, root: string): Promise<Map<string, string>> {
  await client.sync(root);
  const { children } = await client.getChildren(root);
  const znodes = new Map<string, string>();
  for (const name of children) znodes.set(`${root}/${name}`, text((await client.getData(`${root}/${name}`)).data));
  return znodes;
}

export function addCommitTests(t: AddTest<SuiteContext>): void {
  t(
    'a znode followed since a zxid: each commit if the server reports commits, else the steps to the last state',
    async (place) => {
      const { open, openThroughProxy, root, proxy } = place;
      const writer = open();
      const client = openThroughProxy();
      const { mzxid } = await writer.setData(root, 'first');
      await writer.setData(root, 'second');
      const commits: ZnodeCommit[] = [];
      client.watch$(root, { since: mzxid }).subscribe((commit) => commits.push(commit));
      await eventually(() => commits.length > 0);
      for (let n = 0; n < 20; n++) {
        await writer.setData(root, `n${n}`);
        if (n === 10) proxy.cut();
      }
      await eventually(() => text(commits.at(-1)?.changes.at(-1)?.data ?? null) === 'n19');
      const versions = commits.map(({ changes }) => changes[0]?.version ?? 0);
      const isExact = client.supports('follow');
      if (isExact)
        assert.equal(
          versions,
          Array.from({ length: 21 }, (_, index) => index + 2),
        );
      // A step that is no commit's says so; every other one follows on the one before.
      commits.forEach(({ coalesced, zxid }, index) => {
        if (index > 0) assert.ok(zxid > (commits[index - 1]?.zxid ?? 0));
        if (!coalesced && index > 0) assert.is(versions[index], (versions[index - 1] ?? 0) + 1);
        if (isExact) assert.not.ok(coalesced);
      });
    },
  );

  t('names of children since a zxid lead to the names that are', async (place) => {
    const { open, openThroughProxy, root } = place;
    const writer = open();
    const client = openThroughProxy();
    const { pzxid } = await client.getData(root).then(({ stat }) => stat);
    const commits: ZnodeCommit[] = [];
    client.watchChildren$(root, { since: pzxid }).subscribe((commit) => commits.push(commit));
    await disturb(writer, place);
    const present = await presentZnodes(writer, root);
    const names = (): string => [...afterAll(commits).keys()].toSorted().join();
    await eventually(() => names() === [...present.keys()].toSorted().join());
    const told = commits.flatMap(({ changes }) => changes.map((change) => nameOf(change, root)));
    if (client.supports('follow')) assert.is(told.filter((line) => line === 'created /a').length, 3);
    assert.ok(commits.every(({ changes }) => changes.every(({ data, version }) => data === null && version === null)));
  });

  t('a subtree since a zxid leads to the znodes that are, with their data', async (place) => {
    const { open, openThroughProxy, root } = place;
    const writer = open();
    const client = openThroughProxy();
    await client.connected();
    await client.sync(root);
    const commits: ZnodeCommit[] = [];
    client.watchTree$(root, { since: client.lastZxid }).subscribe((commit) => commits.push(commit));
    await disturb(writer, place);
    const present = await presentZnodes(writer, root);
    const isThere = (): boolean => {
      const shown = afterAll(commits);
      shown.delete(root);
      return JSON.stringify([...shown].toSorted()) === JSON.stringify([...present].toSorted());
    };
    await eventually(isThere);
    if (!client.supports('follow')) return;
    assert.is(commits.length, 50);
    assert.ok(commits.every(({ coalesced }) => !coalesced));
  });

  t('following ends with the client, and at once after the last unsubscription', async ({ open, root }) => {
    const client = open();
    await client.connected();
    const log: string[] = [];
    const observer = { next: () => log.push('commit'), complete: () => log.push('complete') };
    client.watch$(root, { since: client.lastZxid }).subscribe(observer).unsubscribe();
    client.watchTree$(root).subscribe(observer);
    await client.sync(root);
    await client.close();
    assert.equal(log, ['complete']);
  });
}
