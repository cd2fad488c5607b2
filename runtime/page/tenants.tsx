/** The tenants of a pipeline that have the most waiting work. */

import type { JSX } from 'preact';
import type { TenantStatus } from '#core/events/scheduling/fair/waiting-tenants.js';
import { durationText, Table } from './widgets.js';

export function Tenants({ tenants }: { readonly tenants: readonly TenantStatus[] }): JSX.Element {
  return (
    <Table
      caption="Tenants with the most waiting work"
      heads={['Tenant', 'Waiting', 'Running', 'Oldest', 'Why it waits']}
      keys={tenants.map(({ tenant }) => tenant)}
      numbers={[1, 2, 3]}
      empty="No tenant is waiting."
      rows={tenants.map(({ tenant, waiting, running, oldestMs, reason }) => [
        tenant || 'keys without a /',
        waiting.toLocaleString(),
        running.toLocaleString(),
        durationText(oldestMs),
        reason,
      ])}
    />
  );
}

/** What the key's screen says about the key's tenant; undefined if that is not listed. */
export function tenantText(key: string, tenants: readonly TenantStatus[] = []): string | undefined {
  const own = tenants.find(({ tenant }) => tenant === (key.includes('/') ? key.split('/')[0] : ''));
  return own && `${own.waiting.toLocaleString()} waiting, for up to ${durationText(own.oldestMs)}: ${own.reason}`;
}
