/** Groups the commands in `--help` by task, in the order in which a new user needs them. */

import { type Command, Help, type HelpConfiguration } from 'commander';

type Groups = Readonly<Record<string, readonly string[]>>;

/** By the name of the command whose help it is. */
const GROUPS: Readonly<Record<string, Groups>> = {
  threadkeeper: {
    'Get started:': ['init', 'start', 'doctor'],
    'Watch and repair:': ['status', 'query', 'events', 'config'],
    'Back up and maintain:': ['backup', 'restore', 'verify', 'purge', 'warm-cache'],
    'Try one plugin:': ['generate', 'propagate', 'handle'],
    'Work with ZooKeeper:': ['cli', 'history', 'bench', 'debug'],
  },
  events: {
    'Jobs and workflows:': ['runs'],
    'Failed events:': ['dlq', 'parked', 'release'],
    'Pipelines:': ['lag', 'pause', 'resume', 'drain', 'backfill', 'reprocess', 'advance', 'forget'],
    'Read keys:': ['timeline', 'state', 'count-state', 'timers', 'entries', 'tasks', 'export-state'],
    'Change keys:': ['set-state', 'delete-state', 'import-state', 'cancel', 'erase'],
    'Topics:': ['topics', 'tail', 'produce', 'grow', 'losses', 'move', 'schemas', 'move-schemas'],
    'Consumer groups:': ['groups', 'offsets', 'seek'],
  },
};

export const GROUPED_HELP: HelpConfiguration = {
  visibleCommands(this: Help, parent: Command): Command[] {
    const visible = Help.prototype.visibleCommands.call(this, parent);
    const groups = GROUPS[parent.name()];
    if (groups === undefined) return visible;
    const grouped = Object.entries(groups).flatMap(([heading, names]) =>
      names.flatMap((name) => visible.find((one) => one.name() === name)?.helpGroup(heading) ?? []),
    );
    const others = visible.filter((one) => !grouped.includes(one));
    return [...grouped, ...others.map((one) => one.helpGroup('More:'))];
  },
  // Commander would order the groups as their commands were declared.
  groupItems: (_, visible, groupOf) => Help.prototype.groupItems(visible, visible, groupOf),
};
