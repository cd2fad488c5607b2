/** A number for each tenant. One whose number is 0 costs no memory. */

export class TenantCounts extends Map<string, number> {
  of(tenant: string): number {
    return this.get(tenant) ?? 0;
  }

  add(tenant: string, more: number): void {
    const count = this.of(tenant) + more;
    if (count === 0) this.delete(tenant);
    else this.set(tenant, count);
  }
}
