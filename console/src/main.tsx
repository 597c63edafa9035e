import { render } from "preact";
// The common styles come first, so that those of a page can replace them.
import "./style.css";
import "./frame.css";
import "./manage.css";
import "./manual.css";
import { App } from "./app";

render(<App />, document.body);
