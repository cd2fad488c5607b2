/** The event by which `runsOf` cancels a run. The runtime lets it use the disk's reserve, and addresses it during a rename. */

export function isRunCancel({ type }: { readonly type?: unknown }): boolean {
  return type === 'threadkeeper.run.cancel';
}
