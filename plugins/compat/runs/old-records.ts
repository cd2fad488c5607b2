/** What the records of earlier releases lack, or have besides. Before data format 12, each stored failure reads as a plain Error. */

import type { CloudEvent, StandardSchema } from '../../../core/hooks/index.ts';
import { propertiesOf } from '../../runs/errors.ts';
import { type Issue, issueInHead, issueInRun } from '../../runs/run-schema.ts';

/** Up to data format 6, the state was the whole run. */
export function issueInState(state: unknown): Issue | null {
  return propertiesOf(state).steps === undefined ? issueInHead(state) : issueInRun(state);
}

export const RUN_SCHEMA: StandardSchema = {
  '~standard': {
    version: 1,
    vendor: 'threadkeeper',
    validate(value) {
      const issue = issueInState(value);
      return issue === null ? { value } : { issues: [issue] };
    },
  },
};

/** Data format 6 has started such a step with its name unescaped in its id, which must not change. */
export type OldStep = { readonly name?: string; readonly hasRawId?: true | undefined };

export const hasRawId = (step: OldStep) => step.hasRawId === true;
export const oldFieldsOf = ({ hasRawId }: OldStep) => ({ hasRawId });

/** Up to data format 11, a known start had no digest. A known event of an earlier release has none of its bytes. */
export function hasOtherDigest(stored: string | undefined, digest: string | undefined): boolean {
  return stored !== undefined && stored !== digest;
}

/** Handles of early releases asked for a result with a request, and repeated a published cancel as one. A topic may still have those. */
export function isObsoleteRequest({ type, data }: CloudEvent): boolean {
  if (type === 'threadkeeper.run.cancel') return propertiesOf(data).unless !== undefined;
  return type === 'threadkeeper.run.result';
}
