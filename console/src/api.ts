import { useCallback, useEffect, useRef, useState } from "preact/hooks";
import type { Queries } from "./types";

/** An answer other than success. Status 0 means that the node does not answer. */
export class ApiError extends Error {
  constructor(
    readonly status: number,
    message: string,
    /** The whole answer, if it is JSON. */
    readonly details?: unknown,
    /** The request may have changed something although it has failed. */
    readonly unknown = false,
  ) {
    super(message);
  }
}

/** The times in milliseconds after which a request counts as unanswered. */
const timeouts = { GET: 10_000, POST: 120_000 };

/** The event of the window after an answer that asks for a login. */
export const loginNeeded = "chronik-login-needed";

/** The admin address as the browser reaches it. Behind a reverse proxy it may have a path. */
export const adminUrl = location.origin + location.pathname.replace(/\/console\/[^/]*$/, "");

/** Asks the node that serves this page. The error of a refused request has the node's own text. */
export async function ask<T>(path: string, method: "GET" | "POST" = "GET", signal?: AbortSignal, body?: string, headers?: HeadersInit): Promise<T> {
  const signals = [AbortSignal.timeout(timeouts[method])];
  if (signal) signals.push(signal);
  const changes = method === "POST" && !/[?&]dry_run=true|\/dry-run\b/.test(path);
  let response: Response;
  let text: string;
  try {
    // With the origin, because a browser refuses a path if the address of the page has a user and a password.
    response = await fetch(adminUrl + path, { method, body, headers, signal: AbortSignal.any(signals), cache: "no-store" });
    text = (await response.text()).trim();
  } catch (cause) {
    if (signal?.aborted) throw cause;
    throw new ApiError(0, "The node does not answer.", undefined, changes);
  }
  if (response.status === 401 && !path.startsWith("/v1/login")) dispatchEvent(new Event(loginNeeded));
  if (response.ok) return JSON.parse(text) as T;

  // The errors of the schema registry, of a search and of an outdated preview are JSON.
  const isJSON = response.headers.get("Content-Type")?.includes("json");
  const details = isJSON ? (JSON.parse(text) as { message?: string }) : undefined;
  const message = (details ? details.message : text) || `${response.status} ${response.statusText}`;
  throw new ApiError(response.status, message, details, changes && response.status >= 500);
}

const none: never[] = [];

/** The items of a list in an answer. Go writes an empty list as null or as [], and leaves some out. */
export const items = <T>(list: T[] | null | undefined): T[] => list ?? none;

type Query = Record<string, string | number | boolean | string[] | undefined>;

/**
 * Builds a path with a query. Undefined and empty values are left out. A list repeats its name.
 * With the name of an operation of the admin API, the compiler checks the parameters.
 */
export function withQuery<Op extends keyof Queries | undefined = undefined>(path: string, values: Op extends keyof Queries ? Queries[Op] : Query): string {
  const query = new URLSearchParams();
  for (const [name, value] of Object.entries(values as Query)) {
    if (Array.isArray(value)) for (const one of value) query.append(name, one);
    else if (value !== undefined && value !== "") query.set(name, String(value));
  }
  return query.size > 0 ? `${path}?${query}` : path;
}

export interface Loaded<T> {
  data?: T;
  /** The last request failed. Older data stays available, unless the thing is gone or the user may not see it. */
  error?: ApiError;
  /** When data arrived. */
  at?: Date;
  reload: () => void;
}

/** How to ask only for what is new since the last answer. */
export interface Update<T> {
  path: (old: T) => string;
  merge: (old: T, fresh: T) => T;
}

/** Loads a path, and again every so many seconds while the page is visible. 0 loads it once. */
export function useLoaded<T>(path: string, seconds: number, update?: Update<T>): Loaded<T> {
  const [state, setState] = useState<{ path: string; data?: T; error?: ApiError; at?: Date }>({ path });
  const again = useRef<() => void>(() => {});
  useEffect(() => {
    const end = new AbortController();
    let timer: number | undefined;
    let running = false;
    let old: T | undefined;
    let forbidden = false;
    const load = async () => {
      if (running) return;
      running = true;
      clearTimeout(timer);
      try {
        const fresh = await ask<T>(update && old ? update.path(old) : path, "GET", end.signal);
        old = update && old ? update.merge(old, fresh) : fresh;
        forbidden = false;
        setState({ path, data: old, at: new Date() });
      } catch (cause) {
        if (end.signal.aborted) return;
        const error = cause as ApiError;
        forbidden = error.status === 403;
        const gone = forbidden || error.status === 404;
        if (gone) old = undefined;
        setState((before) => ({ ...(before.path === path && !gone ? before : { path }), error }));
      }
      running = false;
      // Each further request would only add to the refusals that operators see.
      if (seconds > 0 && !document.hidden && !forbidden) timer = window.setTimeout(load, seconds * 1000);
    };
    const seen = () => {
      if (!document.hidden && seconds > 0) void load();
    };
    again.current = () => void load();
    document.addEventListener("visibilitychange", seen);
    void load();
    return () => {
      end.abort();
      clearTimeout(timer);
      document.removeEventListener("visibilitychange", seen);
    };
  }, [path, seconds]);
  const reload = useCallback(() => again.current(), []);
  return state.path === path ? { ...state, reload } : { reload };
}
