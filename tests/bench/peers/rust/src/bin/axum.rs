//! axum PORT DATABASE [CERTIFICATE KEY]: the service of rest/items.proto.
//! SQLite runs on the one thread of the runtime, which saves the hand-over of `spawn_blocking`.
use axum::extract::{Path, State};
use axum::{http::StatusCode, routing::get, Json, Router};
use hyper::server::conn::http1;
use hyper_util::{rt::TokioIo, service::TowerToHyperService};
use rusqlite::{ffi, Connection, Row};
use serde::{Deserialize, Serialize};
use std::error::Error;
use std::sync::{Arc, Mutex};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::rustls::pki_types::{pem::PemObject, CertificateDer, PrivateKeyDer};
use tokio_rustls::{rustls::ServerConfig, TlsAcceptor};

const ONE: &str = "SELECT id, name, email, stock, price, active FROM items WHERE id = ?";
const HUNDRED: &str = "SELECT id, name, email, stock, price, active FROM items ORDER BY id LIMIT 100";
const INSERT: &str = "INSERT INTO items VALUES (NULL, ?, ?, ?, ?, ?)";

type Database = State<Arc<Mutex<Connection>>>;
type Answer<T> = Result<Json<T>, StatusCode>;

#[derive(Serialize)]
struct Greeting {
    message: &'static str,
}

#[derive(Serialize, Deserialize)]
struct Item {
    id: i32,
    name: String,
    email: String,
    stock: i32,
    price: f64,
    active: bool,
}

#[derive(Serialize)]
struct Items {
    items: Vec<Item>,
}

fn item(row: &Row) -> rusqlite::Result<Item> {
    Ok(Item {
        id: row.get(0)?,
        name: row.get(1)?,
        email: row.get(2)?,
        stock: row.get(3)?,
        price: row.get(4)?,
        active: row.get(5)?,
    })
}

fn answer<T>(db: Database, work: impl FnOnce(&Connection) -> rusqlite::Result<T>) -> Answer<T> {
    match work(&db.lock().unwrap()) {
        Ok(value) => Ok(Json(value)),
        Err(rusqlite::Error::QueryReturnedNoRows) => Err(StatusCode::NOT_FOUND),
        Err(_) => Err(StatusCode::INTERNAL_SERVER_ERROR),
    }
}

async fn greet() -> Json<Greeting> {
    Json(Greeting { message: "Hello, World!" })
}

async fn one(db: Database, Path(id): Path<i32>) -> Answer<Item> {
    answer(db, |db| db.prepare_cached(ONE)?.query_row([id], item))
}

async fn list(db: Database) -> Answer<Items> {
    answer(db, |db| {
        let items = db.prepare_cached(HUNDRED)?.query_map([], item)?.collect::<Result<_, _>>()?;
        Ok(Items { items })
    })
}

async fn add(db: Database, Json(new): Json<Item>) -> Answer<Item> {
    answer(db, |db| {
        db.prepare_cached(INSERT)?.execute((&new.name, &new.email, new.stock, new.price, new.active))?;
        Ok(new)
    })
}

fn acceptor(certificate: &str, key: &str) -> Result<TlsAcceptor, Box<dyn Error>> {
    let chain = CertificateDer::pem_file_iter(certificate)?.collect::<Result<_, _>>()?;
    let key = PrivateKeyDer::from_pem_file(key)?;
    Ok(Arc::new(ServerConfig::builder().with_no_client_auth().with_single_cert(chain, key)?).into())
}

async fn serve(stream: impl AsyncRead + AsyncWrite + Unpin, app: Router) {
    let _ = http1::Builder::new().serve_connection(TokioIo::new(stream), TowerToHyperService::new(app)).await;
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let args: Vec<String> = std::env::args().collect();
    unsafe { ffi::sqlite3_config(ffi::SQLITE_CONFIG_MEMSTATUS, 0) }; // as in the chassis
    let db = Connection::open(&args[2])?;
    db.pragma_update(None, "synchronous", "FULL")?;
    let app = Router::new()
        .route("/greeting", get(greet))
        .route("/items/{id}", get(one))
        .route("/items", get(list).post(add))
        .with_state(Arc::new(Mutex::new(db)));
    let tls = args.get(3).map(|certificate| acceptor(certificate, &args[4])).transpose()?;
    let listener = tokio::net::TcpListener::bind(format!("127.0.0.1:{}", args[1])).await?;
    loop {
        let (stream, _) = listener.accept().await?;
        stream.set_nodelay(true)?;
        let app = app.clone();
        match tls.clone() {
            None => tokio::spawn(serve(stream, app)),
            Some(tls) => tokio::spawn(async move {
                if let Ok(stream) = tls.accept(stream).await {
                    serve(stream, app).await;
                }
            }),
        };
    }
}
