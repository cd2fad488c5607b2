/** The files that the README and the first pages of the manual have their reader save. pages.test.ts runs their other programs. */

import { eventually } from '../support/eventually.ts';
import { makePageProject, readPage } from '../support/page-files.ts';
import { assert, suite } from '../support/suite.ts';
import { ThreadkeeperProcess } from '../support/threadkeeper-process.ts';

const t = suite('programs/first pages');

t('README.md: its handler, job and workflow print what its comments say', async () => {
  const project = makePageProject(readPage('README.md'));
  const program = new ThreadkeeperProcess([], { cwd: project.path, main: 'main.mjs' });
  try {
    const lines = () => program.stdout.split('\n').slice(0, -1).sort();
    await eventually(() => lines().length >= 3 || program.stderr.includes('Error'));
    assert.equal(lines(), ['ada left tea and cups', 'mailed bob', 'shipped a parcel of cake'], program.stderr);
  } finally {
    await program.kill9();
    project.remove();
  }
});

t.run();
