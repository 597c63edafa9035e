import { useEffect, useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import { Current, readAddress } from "./address";
import { type Loaded, items, useLoaded } from "./api";
import { Cluster, outdated } from "./cluster";
import { ClusterName } from "./cluster-name";
import { clock, visible, zone } from "./format";
import { Icon, type IconName } from "./icon";
import { AccountPage, LoginPage, type LoginState, useLogin } from "./login";
import { ClientsPage } from "./pages/clients";
import { DeadLettersPage } from "./pages/dead-letters";
import { DelayedPage } from "./pages/delayed";
import { GroupPage } from "./pages/group";
import { GroupsPage } from "./pages/groups";
import { MirrorTopicPage } from "./pages/mirror-topic";
import { MirrorsPage } from "./pages/mirrors";
import { OverviewPage, incidentTone } from "./pages/overview";
import { SecurityPage } from "./pages/security";
import { SnapshotsPage } from "./pages/snapshots";
import { SubjectPage } from "./pages/subject";
import { SubjectsPage } from "./pages/subjects";
import { TopicPage } from "./pages/topic";
import { TopicsPage } from "./pages/topics";
import { TransactionsPage } from "./pages/transactions";
import { TransfersPage } from "./pages/transfers";
import { PaletteButton, type Place } from "./palette";
import { Empty, type Tone } from "./parts";
import { Answers, SignedIn } from "./permissions";
import type { Login, Overview } from "./types";

interface Page {
  name: string;
  title: string;
  icon: IconName;
  show: (rest: string[], overview: Loaded<Overview>) => preact.ComponentChild;
}

function groupView(group: string, view?: string) {
  const View = view === "delayed" ? DelayedPage : view === "dead-letters" ? DeadLettersPage : GroupPage;
  return <View key={group} group={group} />;
}

/** The pages that developers use. They come first. */
const firstPages: Page[] = [
  { name: "topics", title: "Topics", icon: "topic", show: ([topic, view = ""]) => (topic ? <TopicPage key={topic} topic={topic} view={view} /> : <TopicsPage />) },
  { name: "groups", title: "Groups", icon: "group", show: ([group, view]) => (group ? groupView(group, view) : <GroupsPage />) },
  { name: "schemas", title: "Schemas", icon: "schema", show: ([subject]) => (subject ? <SubjectPage key={subject} subject={subject} /> : <SubjectsPage />) },
];

const operatorPages: Page[] = [
  { name: "", title: "Overview", icon: "overview", show: (_, overview) => <OverviewPage overview={overview} /> },
  { name: "clients", title: "Clients", icon: "client", show: () => <ClientsPage /> },
  {
    name: "mirrors",
    title: "Mirrors",
    icon: "mirror",
    show: ([mirror, topic]) => (mirror && topic ? <MirrorTopicPage key={`${mirror}/${topic}`} mirror={mirror} topic={topic} /> : <MirrorsPage />),
  },
  { name: "transfers", title: "Transfers", icon: "transfer", show: () => <TransfersPage /> },
  { name: "snapshots", title: "Backups", icon: "backup", show: () => <SnapshotsPage /> },
  { name: "transactions", title: "Transactions", icon: "transaction", show: () => <TransactionsPage /> },
  { name: "security", title: "Security", icon: "security", show: () => <SecurityPage /> },
];

const pages = [...firstPages, ...operatorPages];

const places = pages.map(({ name, title, icon }): Place => ({ title, icon, kind: "Page", href: `#/${name}` }));

export function App() {
  const [state, setState] = useLogin();
  const answers = useMemo(() => new Map(), [state.login?.user]);
  if (state.refusal) return <LoginPage state={state} onLogin={(login) => setState({ login })} />;
  if (!state.login) return null;
  // With the key, no page keeps data that another user has loaded.
  return (
    <Answers.Provider value={answers}>
      <ClusterName.Provider value={state.login.cluster_name ?? ""}>
        <SignedIn.Provider value={state.login}>
          <Pages key={state.login.user} login={state.login} onLogin={setState} />
        </SignedIn.Provider>
      </ClusterName.Provider>
    </Answers.Provider>
  );
}

function Pages({ login, onLogin }: { login: Login; onLogin: (state: LoginState) => void }) {
  const [address, setAddress] = useState(readAddress);
  const route = address.path;
  const path = route.join("/");
  const main = useRef<HTMLElement>(null);
  const loaded = useLoaded<Overview>("/v1/overview", 5);
  const overview = loaded.error && loaded.data ? { ...loaded, data: outdated(loaded.data) } : loaded;
  useEffect(() => {
    const changed = () => setAddress(readAddress());
    addEventListener("hashchange", changed);
    return () => removeEventListener("hashchange", changed);
  }, []);
  const first = useRef(true);
  useEffect(() => {
    if (!first.current) {
      scrollTo(0, 0);
      if (!document.querySelector("dialog[open]")) main.current?.focus({ preventScroll: true });
    }
    first.current = false;
  }, [path]);
  const account: Page = { name: "login", title: "Account", icon: "user", show: () => <AccountPage login={login} onChange={onLogin} /> };
  const page = [...pages, account].find((p) => p.name === route[0]);
  const title = [...route.slice(1).map(visible), page?.title ?? "Not found"].join(" · ");
  useEffect(() => {
    // The name comes first, because a narrow tab cuts the title.
    document.title = `${login.cluster_name ? `${login.cluster_name}: ` : ""}${title} – Chronik`;
  }, [title, login.cluster_name]);
  return (
    <Current.Provider value={address}>
      <Cluster.Provider value={overview.data}>
        <a class="skip" href="#main" onClick={(e) => (e.preventDefault(), main.current?.focus())}>
          Skip to the content
        </a>
        <Bar current={page} overview={overview} login={login} />
        <main ref={main} tabIndex={-1}>
          <Silence overview={overview} />
          {page ? page.show(route.slice(1), overview) : <NotFound />}
        </main>
        <footer class="zone">Times are in the zone {zone}.</footer>
      </Cluster.Provider>
    </Current.Provider>
  );
}

const NotFound = () => (
  <Empty icon="search" title="This page does not exist">
    Check the address, or go to the <a href="#/topics">list of topics</a>.
  </Empty>
);

function Bar(props: { current?: Page; overview: Loaded<Overview>; login: Login }) {
  const { user, cluster_name: name } = props.login;
  const link = (page: Page) => (
    <a key={page.name} href={`#/${page.name}`} aria-current={page === props.current ? "page" : undefined}>
      <Icon name={page.icon} /> {page.title}
    </a>
  );
  return (
    <header class="bar">
      <a class="brand" href="#/">
        <img src="icon.svg" alt="" width="24" height="24" /> <span class="wordy">Chronik</span>
      </a>
      {name && (
        <strong class="cluster-name" data-name={name} title={`Cluster ${name}`}>
          {name}
        </strong>
      )}
      <PaletteButton pages={places} />
      <nav aria-label="Pages">
        <div class="first">{firstPages.map(link)}</div>
        <More current={operatorPages.some((page) => page === props.current)}>
          <div role="group" aria-labelledby="operator-pages" class="rest">
            <p id="operator-pages">Cluster</p>
            {operatorPages.map(link)}
            {user && (
              <a class="user" href="#/login" aria-label={`Signed in as ${visible(user)}`}>
                <Icon name="user" /> <span>{visible(user)}</span>
              </a>
            )}
          </div>
        </More>
      </nav>
      <div role="status">
        <Health overview={props.overview} />
      </div>
    </header>
  );
}

/** In a narrow window, this button shows and hides its children. A click or the Escape key hides them, too. */
function More(props: { current: boolean; children: preact.ComponentChildren }) {
  const [open, setOpen] = useState(false);
  const button = useRef<HTMLButtonElement>(null);
  // useEffect would run after the menu is shown, and miss a quick click.
  useLayoutEffect(() => {
    if (!open) return;
    const end = new AbortController();
    addEventListener("click", (e) => button.current?.contains(e.target as Node) || setOpen(false), { signal: end.signal });
    addEventListener("keydown", (e) => e.key === "Escape" && (setOpen(false), button.current?.focus()), { signal: end.signal });
    return () => end.abort();
  }, [open]);
  return (
    <>
      <button ref={button} class={props.current ? "more current" : "more"} aria-expanded={open} onClick={() => setOpen(!open)}>
        <span class="wordy">More pages</span> <Icon name="more" />
      </button>
      {props.children}
    </>
  );
}

/** Without the right to see the health of the cluster, a user may still use other pages. */
function healthOf({ data, error }: Loaded<Overview>): [Tone, IconName, string] | undefined {
  if (error?.status === 403) return ["plain", "security", "Health not visible"];
  if (error) return ["bad", "alert", error.status === 0 ? "No response" : "Error"];
  if (!data) return undefined;
  return data.healthy ? ["good", "good", "Healthy"] : [incidentTone(data), "alert", "Not healthy"];
}

function Health({ overview }: { overview: Loaded<Overview> }) {
  const [tone, icon, text] = healthOf(overview) ?? [];
  if (!icon) return null;
  return (
    <a class={`health ${tone}`} href="#/">
      <Icon name={icon} /> <span class="wordy">{text}</span>
    </a>
  );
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
