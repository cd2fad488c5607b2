/** The claims about Migrations. */

import { type Migration, Migrations, type ObservableClient } from '../../../runtime/client/index.ts';
import { type AddTest, codeOf, type FailoverContext, rejectsWith, text } from '../client-suite/place.ts';
import { eventually } from '../eventually.ts';
import { assert } from '../suite.ts';

/** Two migrations, of one step and of two, that leave a trace each time that they are carried out. */
function traced(root: string): readonly Migration[] {
  const append = (word: string) => async (client: ObservableClient | Pick<ObservableClient, 'getData'>) => {
    const { data, stat } = await client.getData(`${root}/trace`);
    const op = {
      type: 'setData',
      path: `${root}/trace`,
      data: `${text(data)} ${word}`,
      version: stat.version,
    } as const;
    return [op];
  };
  return [
    { id: '001-first', steps: [append('one')] },
    { id: '002-second', steps: [append('two.0'), append('two.1')] },
  ];
}

async function traceOf(client: ObservableClient, root: string): Promise<string> {
  return text((await client.getData(`${root}/trace`)).data).trim();
}

export function addMigrationTests(t: AddTest<FailoverContext>): void {
  t('migrations are carried out once, in order, by whichever of many processes comes first', async (place) => {
    const { open, agree, root } = place;
    const client = open();
    await client.create(`${root}/trace`, '');
    const programs = [open(), open(), open()].map((each) => new Migrations(each, `${root}/m`, traced(root)));
    const ended = await Promise.all(programs.map((program) => program.run()));
    assert.equal(ended.flat(), ['001-first', '002-second']);
    await agree();
    assert.is(await traceOf(client, root), 'one two.0 two.1');
    assert.equal(await programs[0]?.run(), []);
    const marks = (await programs[1]?.marks()) ?? [];
    assert.equal(
      marks.toSorted((a, b) => (a.id < b.id ? -1 : 1)),
      [
        { id: '001-first', stepsDone: 1, isDone: true },
        { id: '002-second', stepsDone: 2, isDone: true },
      ],
    );
    await Promise.all(programs.map((program) => program.close()));
  });

  t('what a step throws ends the run, and the next run goes on with that step', async ({ open, root }) => {
    const client = open();
    await client.create(`${root}/trace`, '');
    let failsLeft = 1;
    const list = traced(root).map(({ id, steps }) => ({
      id,
      steps: steps.map((step, index) => (each: Parameters<typeof step>[0]) => {
        if (id === '002-second' && index === 1 && failsLeft-- > 0) throw new Error('the disk is on fire');
        return step(each);
      }),
    }));
    const program = new Migrations(client, `${root}/m`, list);
    assert.match(String(await assert.rejects(program.run())), 'the disk is on fire');
    assert.is(await traceOf(client, root), 'one two.0');
    assert.equal(await program.run(), ['002-second']);
    assert.is(await traceOf(client, root), 'one two.0 two.1');
    await program.close();
  });

  t('an older release, another order and an invalid list are refused, and change nothing', async ({ open, root }) => {
    const client = open();
    await client.create(`${root}/trace`, '');
    const list = traced(root);
    await new Migrations(client, `${root}/m`, list).run();
    await rejectsWith(new Migrations(client, `${root}/m`, list.slice(0, 1)).run(), 'BAD_ARGUMENTS');
    const wrong = [{ id: '000-new', steps: [() => []] }, ...list];
    await rejectsWith(new Migrations(client, `${root}/m`, wrong).run(), 'BAD_ARGUMENTS');
    for (const migration of [
      { id: 'a/b', steps: [() => []] },
      { id: 'a', steps: [] },
    ]) {
      assert.is(codeOf(assert.throws(() => new Migrations(client, `${root}/m`, [migration]))), 'BAD_ARGUMENTS');
    }
    assert.is(await traceOf(client, root), 'one two.0 two.1');
  });

  t('a step whose lock is lost while it is prepared writes nothing', async ({ open, agree, root }) => {
    const client = open();
    await client.create(`${root}/trace`, '');
    const thief = open();
    const steal = async () => {
      await agree();
      const { children } = await thief.getChildren(`${root}/m/lock`);
      for (const name of children) await thief.delete(`${root}/m/lock/${name}`);
      return [{ type: 'setData', path: `${root}/trace`, data: 'written' } as const];
    };
    const program = new Migrations(client, `${root}/m`, [{ id: 'late', steps: [steal] }]);
    const failure = codeOf(await assert.rejects(program.run()));
    assert.ok(failure === 'ZNODE_REMOVED' || failure === 'NO_NODE', String(failure));
    assert.equal([await traceOf(client, root), await program.marks()], ['', []]);
    await program.close();
  });

  t(
    'each step is made once, although connections are cut meanwhile',
    async ({ open, openThroughProxy, agree, proxy, root }) => {
      const client = open();
      await client.create(`${root}/count`, '0');
      const steps = Array.from({ length: 25 }, () => async (each: Pick<ObservableClient, 'getData'>) => {
        const { data } = await each.getData(`${root}/count`);
        return [{ type: 'setData', path: `${root}/count`, data: String(Number(text(data)) + 1) } as const];
      });
      const program = new Migrations(openThroughProxy(), `${root}/m`, [{ id: 'many', steps }]);
      const lostBefore = proxy.lostCount;
      proxy.loseAnswers({ every: 31 });
      // A run whose lock comes into doubt is begun again, as a program that restarts would; it may find all of it done.
      await eventually(() => program.run());
      assert.equal(await program.marks(), [{ id: 'many', stepsDone: 25, isDone: true }]);
      assert.ok(proxy.lostCount > lostBefore);
      proxy.restore();
      await agree();
      assert.is(text((await client.getData(`${root}/count`)).data), '25');
      await program.close();
    },
  );
}
