/** The status of a GET. Reads the body too: a large unread one keeps its socket open. */
export async function statusOf(url: string): Promise<number> {
  const response = await fetch(url);
  await response.arrayBuffer();
  return response.status;
}
