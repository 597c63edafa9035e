import { useEffect, useState } from "preact/hooks";
import { type ApiError, adminUrl, ask, items, loginNeeded, withQuery } from "./api";
import { dateAndClock, visible } from "./format";
import { Failure, Section } from "./parts";
import type { Login, SingleSignOn } from "./types";

export interface LoginState {
  login?: Login;
  /** The reason why there is no login. */
  refusal?: ApiError;
  /** The user was logged in before the refusal. */
  ended?: boolean;
  /** The reason why single sign-on has failed. */
  failure?: Error;
  /** The browser has lost its cookie, but the session may live on. */
  signOutFailure?: Error;
}

/** The tab keeps the page that it shows under this key, while the user is at the provider. */
const pageKey = "chronik-page";

/** Passes the provider's response to the node, if the address has one. The result is the reason for a failure. */
async function finishSignOn(): Promise<ApiError | undefined> {
  const query = new URLSearchParams(location.search);
  if (!query.has("code") && !query.has("error")) return undefined;
  const page = sessionStorage.getItem(pageKey) ?? "";
  sessionStorage.removeItem(pageKey);
  history.replaceState(null, "", adminUrl + "/console/" + page); // the history does not keep the code
  const values = ["state", "code", "iss", "error", "error_description"].map((name) => [name, query.get(name) ?? ""]);
  return ask(withQuery("/v1/login/oidc/finish", Object.fromEntries(values)), "POST").then(
    () => undefined,
    (failure: ApiError) => failure,
  );
}

/** The login of this browser. The node is asked again after each 401, and when the user changes the tab. */
export function useLogin(): [LoginState, (state: LoginState) => void] {
  const [state, setState] = useState<LoginState>({});
  useEffect(() => {
    let running = false;
    const check = async () => {
      if (running) return;
      running = true;
      const failure = await finishSignOn();
      try {
        if (failure) throw failure;
        setState({ login: await ask<Login>("/v1/login") });
      } catch (cause) {
        const refusal = cause as ApiError;
        // After other errors, the pages show what is wrong with the node.
        const refused = refusal.status === 401 || refusal.status === 403 || !!failure;
        setState((old) => (refused ? { refusal, ended: old.ended || !!old.login, failure: failure ?? old.failure, signOutFailure: old.signOutFailure } : old.refusal ? old : { login: old.login ?? { required: false } }));
      }
      running = false;
    };
    addEventListener(loginNeeded, check);
    document.addEventListener("visibilitychange", check);
    void check();
    return () => {
      removeEventListener(loginNeeded, check);
      document.removeEventListener("visibilitychange", check);
    };
  }, []);
  return [state, setState];
}

const basic = (user: string, password: string) => `Basic ${btoa(String.fromCharCode(...new TextEncoder().encode(`${user}:${password}`)))}`;

/** The password goes into one request. The node answers with a cookie, so the page does not keep it. */
function LoginForm(props: { onLogin: (login: Login) => void }) {
  const [withToken, setWithToken] = useState(false);
  const [error, setError] = useState<Error>();
  const [runs, setRuns] = useState(false);
  const submit = async (form: HTMLFormElement) => {
    const field = (name: string) => String(new FormData(form).get(name) ?? "");
    const token = field("token").trim();
    if (field("user").includes(":")) return setError(new Error("A name with a colon cannot sign in with a password here."));
    if (/[^!-~]/.test(token)) return setError(new Error("A token has no whitespace, and only ASCII characters."));
    setRuns(true);
    setError(undefined);
    try {
      const authorization = withToken ? `Bearer ${token}` : basic(field("user").trim(), field("password"));
      await ask("/v1/login", "POST", undefined, undefined, { authorization });
      form.reset();
      const login = await ask<Login>("/v1/login").catch(() => undefined);
      if (!login) throw new Error("The browser does not send the session cookie. Allow cookies for this address.");
      if (!login.session) throw new Error(`The browser still sends the password of ${visible(login.user ?? "")}. It forgets that when you close it.`);
      props.onLogin(login);
    } catch (cause) {
      setError(cause as Error);
    }
    setRuns(false);
  };
  return (
    <form class="fields stacked" method="post" onSubmit={(e) => (e.preventDefault(), runs || void submit(e.currentTarget))}>
      {withToken ? (
        <label key="token">
          Token
          <input name="token" type="password" autocomplete="off" required />
        </label>
      ) : (
        <>
          <label>
            User
            <input name="user" autocomplete="username" autocapitalize="none" spellcheck={false} autofocus required />
          </label>
          <label>
            Password
            <input name="password" type="password" autocomplete="current-password" maxLength={4096} required />
          </label>
        </>
      )}
      <Failure error={error} />
      <button class="primary" aria-disabled={runs}>
        Sign in
      </button>
      <button type="button" class="link" onClick={() => (setWithToken(!withToken), setError(undefined))}>
        {withToken ? "Use a password" : "Use a token"}
      </button>
    </form>
  );
}

/** Leads to the OIDC provider, if the node has one. */
function SignOn(props: { failure?: Error }) {
  const [returnsTo, setReturnsTo] = useState<string>();
  const [error, setError] = useState(props.failure);
  // Without an answer, the form below shows what is wrong with the node.
  useEffect(() => void ask<SingleSignOn>("/v1/login/oidc").then((answer) => setReturnsTo(answer.redirect_uri), () => {}), []);
  const here = `${adminUrl}/console/`;
  const begin = async () => {
    setError(undefined);
    try {
      const attempt = await ask<SingleSignOn>(withQuery<"BeginSingleSignOn">("/v1/login/oidc/begin", { redirect_uri: here }), "POST");
      sessionStorage.setItem(pageKey, location.hash);
      location.assign(attempt.authorization_url ?? "");
    } catch (cause) {
      setError(cause as Error);
    }
  };
  if (!returnsTo) return <Failure error={error} />;
  return (
    <div class="fields stacked">
      <Failure error={error} />
      {returnsTo === here ? (
        <button class="primary" onClick={begin}>
          Sign in with single sign-on
        </button>
      ) : (
        <p>
          Single sign-on is at <a href={returnsTo + location.hash}>{returnsTo}</a>, which follows from the setting admin.url.
        </p>
      )}
      <p class="quiet">Or use the credentials of a user:</p>
    </div>
  );
}

/** Replaces all pages while the node wants a login. The address stays, so its page follows the login. */
export function LoginPage(props: { state: LoginState; onLogin: (login: Login) => void }) {
  useEffect(() => {
    document.title = "Sign in – Chronik";
    document.querySelector("input")?.focus();
  }, []);
  return (
    <main class="login">
      <h1>
        <img src="icon.svg" alt="" width="44" height="44" /> Sign in to Chronik
      </h1>
      <section>
        {props.state.ended && <p role="status">Your session has ended.</p>}
        <Failure error={props.state.signOutFailure} />
        {location.protocol === "https:" ? (
          <>
            <SignOn failure={props.state.failure} />
            <LoginForm onLogin={props.onLogin} />
          </>
        ) : (
          <p>
            Authentication needs TLS. <a href={`https://${location.host}${location.pathname}${location.hash}`}>Continue with https://</a>
          </p>
        )}
      </section>
    </main>
  );
}

/** Shows who is logged in. */
export function AccountPage(props: { login: Login; onChange: (state: LoginState) => void }) {
  const { required, user = "", superuser, session, until, groups, groups_unknown } = props.login;
  const [error, setError] = useState<ApiError>();
  const logOut = async () => {
    try {
      await ask("/v1/logout", "POST");
      location.replace("#/");
      props.onChange(await ask<Login>("/v1/login").then((login) => ({ login }), (refusal: ApiError) => ({ refusal }))); // a certificate may remain
    } catch (cause) {
      const failure = cause as ApiError;
      // The node removes the cookie also if it cannot end the session.
      await ask("/v1/login").then(() => setError(failure), (refusal: ApiError) => (refusal.status === 401 ? props.onChange({ refusal, signOutFailure: failure }) : setError(failure)));
    }
  };
  if (!required) {
    return (
      <>
        <h1>No authentication</h1>
        <p>This address requires no authentication. You have the permissions of an unauthenticated Kafka client.</p>
      </>
    );
  }
  return (
    <>
      <h1>Signed in as {visible(user)}</h1>
      <Failure error={error} />
      <Section title="Your session" aside={session && <button onClick={logOut}>Sign out</button>}>
        <dl>
          <dt>Permissions</dt>
          <dd>{superuser ? "superuser: no ACL is checked" : "those that the ACLs give this user and its groups"}</dd>
          <dt>Groups</dt>
          <dd>{groups_unknown ? "unknown: your token has no groups claim, so each ACL that denies a group applies to you" : items(groups).map(visible).join(", ") || "none"}</dd>
          <dt>Ends</dt>
          <dd>{session && until ? `${dateAndClock(new Date(until))}, or when the node that has the session restarts` : "when your browser no longer sends its certificate or password"}</dd>
        </dl>
      </Section>
      {!session && (
        <Section title="Sign in as another user">
          <LoginForm onLogin={(login) => props.onChange({ login })} />
        </Section>
      )}
    </>
  );
}
