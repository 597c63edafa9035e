import { useEffect, useRef, useState } from "preact/hooks";
import { Current, readAddress } from "./address";
import { type ApiError, type Loaded, items, useLoaded } from "./api";
import { Cluster } from "./cluster";
import { clock, visible, zone } from "./format";
import { AccountPage, LoginPage, type LoginState, useLogin } from "./login";
import { GroupPage, GroupsPage } from "./pages/groups";
import { MirrorTopicPage } from "./pages/mirror-topic";
import { MirrorsPage } from "./pages/mirrors";
import { OverviewPage } from "./pages/overview";
import { SecurityPage } from "./pages/security";
import { SnapshotsPage } from "./pages/snapshots";
import { SubjectPage, SubjectsPage } from "./pages/subjects";
import { TopicPage, TopicsPage } from "./pages/topics";
import { TransactionsPage } from "./pages/transactions";
import { TransfersPage } from "./pages/transfers";
import { Badge } from "./parts";
import type { Login, Overview } from "./types";

interface Page {
  name: string;
  title: string;
  show: (rest: string[], overview: Loaded<Overview>) => preact.ComponentChild;
}

const pages: Page[] = [
  { name: "", title: "Overview", show: (_, overview) => <OverviewPage overview={overview} /> },
  { name: "topics", title: "Topics", show: ([topic, view = ""]) => (topic ? <TopicPage key={topic} topic={topic} view={view} /> : <TopicsPage />) },
  { name: "groups", title: "Groups", show: ([group]) => (group ? <GroupPage key={group} group={group} /> : <GroupsPage />) },
  { name: "schemas", title: "Schemas", show: ([subject]) => (subject ? <SubjectPage key={subject} subject={subject} /> : <SubjectsPage />) },
  {
    name: "mirrors",
    title: "Mirrors",
    show: ([mirror, topic]) => (mirror && topic ? <MirrorTopicPage key={`${mirror}/${topic}`} mirror={mirror} topic={topic} /> : <MirrorsPage />),
  },
  { name: "transfers", title: "Transfers", show: () => <TransfersPage /> },
  { name: "snapshots", title: "Backups", show: () => <SnapshotsPage /> },
  { name: "transactions", title: "Transactions", show: () => <TransactionsPage /> },
  { name: "security", title: "Security", show: () => <SecurityPage /> },
];

export function App() {
  const [state, setState] = useLogin();
  if (state.refusal) return <LoginPage state={state} onLogin={(login) => setState({ login })} />;
  // With the key, no page keeps data that another user has loaded.
  return state.login ? <Pages key={state.login.user} login={state.login} onLogin={setState} /> : null;
}

function Pages({ login, onLogin }: { login: Login; onLogin: (state: LoginState) => void }) {
  const [address, setAddress] = useState(readAddress);
  const route = address.path;
  const path = route.join("/");
  const main = useRef<HTMLElement>(null);
  const overview = useLoaded<Overview>("/v1/overview", 5);
  useEffect(() => {
    const changed = () => setAddress(readAddress());
    addEventListener("hashchange", changed);
    return () => removeEventListener("hashchange", changed);
  }, []);
  const first = useRef(true);
  useEffect(() => {
    if (!first.current) {
      scrollTo(0, 0);
      main.current?.focus();
    }
    first.current = false;
  }, [path]);
  const account: Page = { name: "login", title: "Login", show: () => <AccountPage login={login} onChange={onLogin} /> };
  const page = [...pages, account].find((p) => p.name === route[0]);
  const title = [...route.slice(1).map(visible), page?.title ?? "Not found"].join(" · ");
  useEffect(() => {
    document.title = `${title} – Chronik`;
  }, [title]);
  return (
    <Current.Provider value={address}>
      <Cluster.Provider value={overview.data}>
        <a class="skip" href="#main" onClick={(e) => (e.preventDefault(), main.current?.focus())}>
          Skip to the content
        </a>
        <Bar current={page} overview={overview} login={login} />
        <main ref={main} tabIndex={-1}>
          <Silence overview={overview} />
          {page ? page.show(route.slice(1), overview) : <p>This page does not exist.</p>}
        </main>
        <footer class="zone">Times are in the zone {zone}.</footer>
      </Cluster.Provider>
    </Current.Provider>
  );
}

function Bar(props: { current?: Page; overview: Loaded<Overview>; login: Login }) {
  const { data, error } = props.overview;
  const { user } = props.login;
  return (
    <header class="bar">
      <a class="brand" href="#/">
        <img src="icon.svg" alt="" width="24" height="24" /> Chronik
      </a>
      <nav aria-label="Pages">
        {pages.map((page) => (
          <a key={page.name} href={`#/${page.name}`} aria-current={page === props.current ? "page" : undefined}>
            {page.title}
          </a>
        ))}
      </nav>
      {user && (
        <a class="user" href="#/login" aria-label={`Logged in as ${visible(user)}`}>
          {visible(user)}
        </a>
      )}
      <span role="status">
        {error ? (
          <Silent error={error} />
        ) : data ? (
          <Badge tone={data.healthy ? "good" : "bad"}>{data.healthy ? "Healthy" : "Not healthy"}</Badge>
        ) : null}
      </span>
    </header>
  );
}

/** The reason why the state of the cluster is not known. Without the right to see it, a user may still use other pages. */
function Silent(props: { error: ApiError }) {
  const { status } = props.error;
  if (status === 403) return <Badge tone="plain">Health not visible</Badge>;
  return <Badge tone="bad">{status === 0 ? "No answer" : "Error"}</Badge>;
}

/** If the node of this page does not answer, the consoles of the other nodes still do. */
function Silence(props: { overview: Loaded<Overview> }) {
  const { data, error, at } = props.overview;
  if (error?.status !== 0) return null;
  const others = items(data?.nodes).filter((n) => n.node !== data?.node && n.state !== "unreachable" && n.admin);
  return (
    <div class="failure" role="alert">
      <p>
        {data ? `Node ${data.node}, which serves this page, does not answer.` : "The node that serves this page does not answer."}
        {at && ` The page shows the state of ${clock(at)}.`}
      </p>
      {others.length > 0 && (
        <p>
          Continue on{" "}
          {others.map((n) => (
            <a key={n.node} href={`${location.protocol}//${n.admin}/console/${location.hash}`}>
              node {n.node}
            </a>
          ))}
        </p>
      )}
    </div>
  );
}
