/** Stands for your own login: an admin has the cookie `admin`, with the value of ADMIN_TOKEN. */

export function isAdmin(request: Request): boolean {
  const token = process.env.ADMIN_TOKEN;
  const cookies = request.headers.get('cookie')?.split('; ') ?? [];
  return Boolean(token) && cookies.includes(`admin=${token}`);
}
