/** Stands for your own services. Edit it while `next dev` runs. */

export async function pack(item: string): Promise<string> {
  return `a box of ${item}`;
}
