// Signing in and out. The key of a connection string signs a token here, and never leaves the browser.
import { discardDrafts, mayDiscard } from "./draft";
import { capitalize, Failure, send } from "./http";
import { encode, readPlace } from "./location";
import { forgetForms, keepForms, keptPage, releaseForms } from "./recovery";
import { hmac } from "./signature";
import { createStore } from "./store";

/** `SessionDocument` in `api/http/src/dashboard/sign_in.rs`. */
export interface Session {
  hub: {
    name: string;
    host: string;
    policy: string;
    principal: string;
    user?: string | null;
    roles?: string[];
    actions?: Action[];
    /** The actions of limited grants, by customer. */
    customers?: Record<string, Action[]>;
  } | null;
  isOperator: boolean;
  now: number;
  issuers?: { name: string; url: string }[];
  problem?: string | null;
}

/** The names of `Action` in `storage/model/src/action.rs`. */
export type Action =
  | "read-devices"
  | "write-devices"
  | "write-enrollments"
  | "read-twins"
  | "write-twins"
  | "read-events"
  | "write-consumer-groups"
  | "read-files"
  | "write-files"
  | "read-file-health"
  | "read-messages"
  | "send-messages"
  | "invoke-methods"
  | "read-jobs"
  | "write-jobs"
  | "read-configurations"
  | "write-configurations"
  | "manage-tunnels"
  | "read-routing-health"
  | "manage-hub";

export type Right = "RegistryRead" | "RegistryWrite" | "ServiceConnect" | "DeviceConnect";
export const RIGHTS: Right[] = ["RegistryRead", "RegistryWrite", "ServiceConnect", "DeviceConnect"];

const SIGN_IN_SECONDS = 300;
const SAVED_PAGE = "page before sign-in";

/** Undefined until the node has said who is signed in. */
export const session = createStore<Session | undefined>(undefined);
/** Why the last link failed, or the session ended. */
export const signInProblem = createStore("");

let clockOffset = 0;
/** The hub's time in milliseconds: the browser's clock may be wrong. */
export const now = (): number => Date.now() + clockOffset;

export const isSignedIn = (state?: Session): boolean => Boolean(state?.hub || state?.isOperator);

export const includesRight = (rights: string, right: Right): boolean =>
  rights.includes(right) || (right === "RegistryRead" && rights.includes("RegistryWrite"));

/** Returns whether the signed-in user or policy has an action in the whole hub. Offer a page or a control only if it does. */
export const may = (action: Action): boolean => Boolean(session.value?.hub?.actions?.includes(action));
export const isOwner = (): boolean => may("manage-hub");
export const isOperator = (): boolean => Boolean(session.value?.isOperator);

export async function refreshSession(): Promise<void> {
  const state: Session = await (await send(`/session${location.search}`)).json();
  clockOffset = state.now - Date.now();
  const before = session.value;
  if (before?.hub && !state.hub) keepForms(before.hub.principal);
  const isNew = state.hub ? state.hub.principal !== before?.hub?.principal : state.isOperator && !isSignedIn(before);
  if (isNew) releaseForms(state.hub?.principal);
  if (isSignedIn(before) && !isSignedIn(state)) {
    signInProblem.set("Your session has ended, or its access was revoked. Sign in again");
  }
  if (state.problem) signInProblem.set(capitalize(state.problem));
  session.set(state);
}

const redeem = (fields: string): Promise<Response> =>
  send("/session", { method: "POST", headers: { authorization: `SharedAccessSignature ${fields}` } });

/** Reads the session, after redeeming the tokens of a link if the address has some. */
async function open(): Promise<void> {
  const fragment = location.hash.slice(1);
  const report = (error: Error): void => signInProblem.set(error.message);
  if (fragment.startsWith("sr=")) {
    history.replaceState(null, "", keptPage() || "#/");
    readPlace();
    signInProblem.set("");
    for (const fields of fragment.split(",")) await redeem(fields).catch(report);
  } else if (session.value) return;
  await refreshSession().catch((error: Error) => {
    report(error);
    session.set({ hub: null, isOperator: false, now: 0 });
  });
}

/** Saves the open page, because a provider's redirect loses the fragment. */
export function savePage(): void {
  sessionStorage.setItem(SAVED_PAGE, location.hash);
}

function restorePage(): void {
  try {
    const page = sessionStorage.getItem(SAVED_PAGE);
    sessionStorage.removeItem(SAVED_PAGE);
    if (!page || location.hash) return;
    history.replaceState(null, "", page);
    readPlace();
  } catch {
    // A browser that blocks cookies also blocks storage. Signing in reports that.
  }
}

async function resumeSession(): Promise<void> {
  const state: Session = await (await send(`/session${location.search}`)).json();
  if (!isSignedIn(state)) return;
  signInProblem.set("");
  await refreshSession();
}

export function startSession(): void {
  restorePage();
  addEventListener("hashchange", open);
  // The user may have signed in again in another tab. A node that does not answer is reported at the next sign-in.
  addEventListener("focus", () => session.value && keptPage() && resumeSession().catch(() => undefined));
  open();
}

export async function signIn(connectionString: string): Promise<void> {
  const field = (name: string): string | undefined =>
    connectionString.match(new RegExp(`\\b${name}\\s*=\\s*([!#-&(-:<-~]+)`, "i"))?.[1];
  const [host, policy, secret] = ["HostName", "SharedAccessKeyName", "SharedAccessKey"].map(field);
  if (field("DeviceId")) throw new Failure("This connection string is a device's. Use that of a policy");
  if (!host || !policy || !secret) {
    throw new Failure("A connection string needs HostName, SharedAccessKeyName and SharedAccessKey");
  }
  try {
    atob(secret);
  } catch {
    throw new Failure("SharedAccessKey is not base64. Copy all of it");
  }
  await refreshSession();
  const resource = encode(`${host}/ui/sign-in`);
  const expiry = Math.floor(now() / 1000) + SIGN_IN_SECONDS;
  const signature = encode(await hmac(secret, `${resource}\n${expiry}`));
  await redeem(`sr=${resource}&sig=${signature}&se=${expiry}&skn=${encode(policy)}`);
  signInProblem.set("");
  await refreshSession();
  if (!isSignedIn(session.value)) throw new Failure("The browser did not keep the cookie. Allow cookies for this site");
}

export async function signOut(): Promise<void> {
  if (!mayDiscard()) return;
  discardDrafts();
  forgetForms();
  await send("/session", { method: "DELETE" });
  location.replace(`/${location.search}`);
}
