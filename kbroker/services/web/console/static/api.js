// Calls the server. The token is not a cookie, which every other port of the host would get too.

const TOKEN_KEY = "kbroker.token";

export class Unauthorized extends Error {}

/** Remember a token, given alone or in the printed URL. */
export function setToken(text) {
  const fragment = text.split("#token=")[1];
  const token = fragment === undefined ? text : new URLSearchParams(`token=${fragment}`).get("token");
  localStorage.setItem(TOKEN_KEY, token.replace(/[^!-~]/g, ""));
}

export async function call(name, fields = {}) {
  const headers = { Authorization: `Bearer ${localStorage.getItem(TOKEN_KEY) ?? "none"}` };
  let response;
  try {
    response = await fetch(`api/${name}`, { method: "POST", headers, body: JSON.stringify(fields) });
  } catch (cause) {
    throw new Error("The console's server does not respond. Is kbroker still running?", { cause });
  }
  if (response.status === 401) throw new Unauthorized("The token is no longer valid. Open the URL that kbroker printed.");
  if (response.status === 500) throw new Error("The console's server failed. Its log has the reason.");
  const result = await response.json();
  if (!response.ok) throw new Error(result.message);
  return result;
}
