/** `threadkeeper events schemas` and `move-schemas`: lists the schema registry, and copies it to an external one or back. */

import { publicUrl } from '../../events/registry/external-registry.ts';
import { type AskFlags, asking, askStream, printAnswer } from '../base/asking.ts';
import { ExitCode } from '../base/exit-code.ts';
import { formatTable } from '../base/printing.ts';

export async function printSchemas(flags: AskFlags): Promise<number> {
  return await printAnswer(flags, { name: 'events.schemas' }, (versions) =>
    formatTable(
      ['subject', 'version', 'id', 'type'],
      versions.map(({ subject, version, id, schemaType }) => [subject, version, id, schemaType].map(String)),
    ),
  );
}

interface MoveFlags extends AskFlags {
  readonly to?: string;
  readonly from?: string;
}

export async function moveSchemas({ clientPort, json, to, from }: MoveFlags): Promise<number> {
  const address = to ?? from ?? '';
  if (!/^https?:\/\//i.test(address) || !URL.canParse(address)) {
    console.error(
      'threadkeeper: expected --to or --from with the URL of a schema registry, such as http://localhost:8081',
    );
    return ExitCode.usage;
  }
  const direction = to === undefined ? 'from' : 'to';
  return await asking(clientPort, async (client) => {
    for await (const report of askStream(client, 'events.moveSchemas', { direction, address })) {
      const { copied, versions, subjects } = report;
      const done = `${copied} versions copied ${direction} ${publicUrl(address)}`;
      const whole = `${versions} versions of ${subjects} subjects have the same ids on both sides`;
      console.log(json ? JSON.stringify(report, null, 2) : `${done}\n${whole}`);
    }
    return ExitCode.ok;
  });
}
