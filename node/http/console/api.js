// Requests to the node that served the page. The credentials last as long as the browser tab.

import * as format from "./format.js";

const TIMEOUT_MS = 10000;
const STORAGE_KEY = "ringfort-authorization";

// A failed request. `status` is the HTTP status, or 0 if the node did not respond.
export class ApiError extends Error {
  constructor(status, message) {
    super(message);
    this.status = status;
    this.isTemporary = status === 0 || status >= 500;
  }
}

export function setCredentials(user, password) {
  const bytes = new TextEncoder().encode(`${user}:${password}`);
  sessionStorage.setItem(STORAGE_KEY, `Basic ${btoa(String.fromCharCode(...bytes))}`);
}

export const clearCredentials = () => sessionStorage.removeItem(STORAGE_KEY);
export const hasCredentials = () => sessionStorage.getItem(STORAGE_KEY) !== null;

// Return the response to a request, or throw an ApiError. If the node refuses the current
// credentials, the window also gets the event "unauthorized".
export async function request(method, path, body) {
  const headers = { "X-Requested-With": "fetch" }; // This suppresses the browser's login dialog.
  const credentials = sessionStorage.getItem(STORAGE_KEY);
  if (credentials !== null) {
    headers.Authorization = credentials;
  }
  const response = await fetch(path, { method, headers, body, signal: AbortSignal.timeout(TIMEOUT_MS) }).catch(() => {
    throw new ApiError(0, "The node does not respond.");
  });
  if (response.status === 401 && credentials === sessionStorage.getItem(STORAGE_KEY)) {
    dispatchEvent(new Event("unauthorized"));
  }
  if (!response.ok) {
    const body = await response.json().catch(() => ({ error: response.status, message: response.statusText }));
    throw new ApiError(response.status, `${body.error} ${body.message}`);
  }
  return response;
}

export const get = async (path) => (await request("GET", path)).json();
export const post = async (path, body) => (await request("POST", path, body)).json();

function decodeReply(reply) {
  if (typeof reply === "string") {
    return format.fromBase64(reply);
  }
  if (reply?.error !== undefined) {
    const isRejected = /^(TRYAGAIN|LOADING|BUSY|CLUSTERDOWN) /.test(reply.error);
    return new ApiError(isRejected ? 503 : reply.error.startsWith("NOPERM") ? 403 : 400, reply.error);
  }
  return Array.isArray(reply) ? reply.map(decodeReply) : reply;
}

// Run commands that only read, and return their replies. An argument is text, a number or bytes. In a
// reply, a string is a Uint8Array, and an error is an ApiError.
export async function readAll(db, commands) {
  const hexOf = (argument) => format.toHex(typeof argument === "object" ? argument : format.encode(String(argument)));
  const body = commands.map((command) => command.map(hexOf).join(",")).join("\n");
  return commands.length === 0 ? [] : (await post(`console/api/read?db=${db}`, body)).map(decodeReply);
}

// Return the reply to one such command, or throw its error.
export async function read(db, ...command) {
  const [reply] = await readAll(db, [command]);
  if (reply instanceof ApiError) {
    throw reply;
  }
  return reply;
}
